package events

// QuorumLost is the alert that a manager raises when it cannot reach the system database, usually
// because most machines are down. It has no settings and cannot be disabled.
var QuorumLost = alert("cluster_quorum_lost")
