/**
 * peer: the composition root. `createPeer` wires the lower layers into one running member of a cluster, and bootstraps or joins
 * that cluster. `connect` creates a client that uses a cluster without becoming one of its nodes.
 *
 * May import: all lower layers. Must never know: the command line.
 * @module
 */
export {}
