/**
 * blobs: stores image layers and uploaded files in the cluster, addressed by their SHA-256 digest, so that any node can fetch
 * what its tasks need. A client uploads a blob to the leader, which encrypts it and keeps a replica on two nodes. A node receives
 * the key only for the blobs of its own tasks.
 * @module
 */
export {}
