# shellcheck shell=sh
# inputs: PEER_ADDRESS OWN_PORT
# Closes the connections that the host at PEER_ADDRESS has opened to this member's peer port, if the kernel allows that.
ss -K state established "( dst $PEER_ADDRESS and sport = :$OWN_PORT )" >/dev/null 2>&1 || :
