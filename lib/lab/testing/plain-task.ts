import { resolveServiceSpec } from '../../model/spec/resolve-service.js'

/** The resolved task template of a service that sets only a command. */
export const plainTask = resolveServiceSpec({ name: 'web', task: { command: ['work'] } }).resolved.task
