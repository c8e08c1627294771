/** Creates and changes the service `web` of a scene. */
import type { ServiceSpec } from '../../../../../lib/index.js'
import type { Scene } from './play.js'

export const taskOf = (command: string) => ({ driver: 'inline', command: command.split(' ') })
export const create = ({ app }: Scene, command: string, more: Partial<ServiceSpec> = {}, wait = false) =>
  app.services.create({ name: 'web', task: taskOf(command), ...more }, { wait })
export const update = ({ app }: Scene, more: Partial<ServiceSpec>) => app.services.update('web', (spec) => ({ ...spec, ...more }))
