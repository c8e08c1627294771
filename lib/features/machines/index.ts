/**
 * machines: replicates an app's own state machines through the cluster's Raft log. The cluster state stores each machine's latest
 * checkpoint (snapshot) and the commands since then. Every manager applies them to its own instance of the app's object, called a
 * "copy" here, and the app uses a handle to propose commands and run queries.
 * @module
 */
export { checkMachines } from './check-machine.js'
export { noThreadMessage } from './client.js'
export { briefRestoreMs, type CopyReport, type MachineCopy } from './copy.js'
export { machineFailed, thrownMessage } from './failure.js'
export { OwnMachines } from './own-machines.js'
export { decodePlain } from './plain-data.js'
export { machineResponseOf, resultOf } from './results.js'
