/** Changes that make no new version. */
import { lateMs } from '../judges/due.js'
import { route } from '../world/shapes.js'
import type { Operation } from './operation.js'

export const settings = {
  guard: {
    verbs: ['services.replace'],
    async play(world, meanwhile) {
      await world.operator.set('guard the route', { routes: [{ ...route, allow: [`10.${world.operator.commands}.0.0/16`] }] })
      await meanwhile()
    },
  },
  publish: {
    verbs: ['services.replace'],
    async play(world, meanwhile) {
      await world.operator.set('publish another port', { ports: [`${8_001 + world.operator.commands}:80`] })
      await meanwhile()
    },
  },
  schedule: {
    verbs: ['services.replace'],
    shape: 'named-volume',
    async play(world, meanwhile) {
      await world.operator.set('schedule more copies', { backup: { cron: '*/5 * * * * *' } })
      await meanwhile()
      // Long enough for the service to fall asleep, and for the next copy to be late.
      await world.sleep(lateMs + 10_000)
    },
  },
} satisfies Record<string, Operation>
