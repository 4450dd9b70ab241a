name: mine
play: []
