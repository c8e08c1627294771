import { fileURLToPath } from 'node:url'
import { DemoFleet } from '../../lib/frontends/cli/demo/fleet.js'

/**
 * Opens the demo's fleet, which runs peers as local child processes. They run the bundled program, which starts three times as
 * fast as the separate modules.
 */
export function openFleet(): Promise<DemoFleet> {
  return DemoFleet.open('remove', fileURLToPath(new URL('../../npm/peer-process.js', import.meta.url)))
}
