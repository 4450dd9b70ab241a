//! Ansible's INI format.

use super::groups::{Groups, Variables};
use model::yaml::Problem;

/// The group and the kind of a section: `[etcd]`, `[etcd:vars]` or `[etcd:children]`.
pub fn header(line: &str) -> Option<(&str, &str)> {
    let (inner, after) = line.strip_prefix('[')?.split_once(']')?;
    let (group, kind) = inner.split_once(':').unwrap_or((inner, "hosts"));
    let is_header = ["hosts", "vars", "children"].contains(&kind)
        && !group.is_empty()
        && !group.contains([' ', ','])
        && (after.trim().is_empty() || after.trim().starts_with(['#', ';']));
    is_header.then_some((group, kind))
}

pub fn parse(text: &str) -> Result<Groups, Problem> {
    let (mut groups, mut section, mut start) = (Groups::default(), ("ungrouped", "hosts"), 0);
    for whole in text.split_inclusive('\n') {
        let (line, place) = (whole.trim(), start..start + whole.trim_end().len());
        start += whole.len();
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }
        if let Some(new) = header(line) {
            section = new;
            continue;
        }
        let problem = |message: &str| Problem::new(message, place.clone());
        if section.1 == "vars" {
            let (name, value) = line.split_once('=').ok_or_else(|| problem("a variable has no `=`"))?;
            groups.group(section.0).variables.insert(name.trim().to_owned(), unquoted(value.trim()).to_owned());
            continue;
        }
        let words = shlex::split(line).ok_or_else(|| problem("a quote is not closed"))?;
        let Some((first, rest)) = words.split_first() else { continue };
        if section.1 == "children" {
            groups.group(section.0).children.push(first.clone());
            continue;
        }
        let pair =
            |word: &String| word.split_once('=').map(|(name, value)| (name.to_owned(), unquoted(value).to_owned()));
        let variables: Option<Variables> = rest.iter().map(pair).collect();
        groups.add(
            section.0,
            first,
            variables.ok_or_else(|| problem("only `NAME=VALUE` may follow a host"))?,
            place,
        )?;
    }
    Ok(groups)
}

/// A value without its quotes, and without a comment after it.
fn unquoted(value: &str) -> &str {
    let in_quotes = ['"', '\''].into_iter().find_map(|quote| {
        let (inner, after) = value.strip_prefix(quote)?.rsplit_once(quote)?;
        (after.trim().is_empty() || after.trim().starts_with('#')).then_some(inner)
    });
    in_quotes.unwrap_or_else(|| value.split(" #").next().unwrap_or(value).trim_end())
}
