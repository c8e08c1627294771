/**
 * client: the public `Cluster` object, and the connection to the managers behind it.
 *
 * May import: base, model, wire, security, images, compose, contract, coordination, machines, overlay/transport. Must never know: how a verb is carried out.
 * @module
 */
export { writeBackup } from './backup-file.js'
export { connect } from './connect.js'
