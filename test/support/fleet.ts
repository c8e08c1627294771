import { fileURLToPath } from 'node:url'
import { DemoFleet } from '../../lib/frontends/cli/demo/fleet.js'

/**
 * Opens a `DemoFleet`, with which `skein demo` runs cluster peers as local child processes. With `remove`, their data is deleted
 * afterwards. They run the bundled program, which starts three times as fast as the separate modules.
 */
export function openFleet(): Promise<DemoFleet> {
  return DemoFleet.open('remove', fileURLToPath(new URL('../../npm/peer-process.js', import.meta.url)))
}
