import { fileURLToPath } from 'node:url'
import { DemoFleet } from '../../lib/frontends/cli/demo/fleet.js'

/** The demo's fleet. Its peers run the bundled program, which starts three times as fast as the modules. */
export function openFleet(): Promise<DemoFleet> {
  return DemoFleet.open('remove', fileURLToPath(new URL('../../npm/peer-process.js', import.meta.url)))
}
