mod certificates;
mod cluster;
mod data;
mod members;
mod processes;
mod scenes;
