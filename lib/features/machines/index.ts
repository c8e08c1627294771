/**
 * machines: runs an app's state machines on the commands and checkpoints in a manager's tables, and gives the app its handles.
 * @module
 */
export { checkMachines } from './check-machine.js'
export { noThreadMessage } from './client.js'
export { briefRestoreMs, type CopyReport, type MachineCopy } from './copy.js'
export { machineFailed, thrownMessage } from './failure.js'
export { OwnMachines } from './own-machines.js'
export { decodePlain } from './plain-data.js'
export { machineResponseOf, resultOf } from './results.js'
