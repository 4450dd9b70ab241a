name: mine
plays: []
