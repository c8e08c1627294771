/**
 * Runs the drill, the fault-injection test of examples/shop, on three hosts with real peers and Docker engines. The fixed steps
 * in `ci.steps` include a peer restart, a wiped database host, a power cut during an update, reboots and a crashing version.
 *
 * Clients send requests throughout. The drill exits 1 if a guarantee ("promise") is violated beyond what its rules tolerate for
 * the fault: a request fails, an acknowledged write is lost, a command hangs or falsely reports success, a long outage raises no
 * alert, or the cluster does not recover. `drillBlocker` says why this machine cannot run it.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { drillBlocker } from '../simulation/drill/real.js'
import { projectDir } from '../simulation/drill/site/software.js'
import { parseSteps } from '../simulation/drill/steps.js'
import { lacksRelease, lastRelease } from '../support/earlier-releases.js'
import { chosenDockerd } from '../support/engine.js'

const dockerd = chosenDockerd()
const skip = drillBlocker() ?? (dockerd === undefined && 'needs an engine with containerd’s store; see scripts/unpack-engine.sh')
// The hosts install the previous release too. `lacksRelease` builds it, which must not count against the timeout.
if (!skip) lacksRelease(lastRelease)
const timeout = 580_000
t.setTimeout(timeout)

t.test('all guarantees hold through the fixed steps', { skip, timeout }, async (t) => {
  const main = fileURLToPath(new URL('../simulation/drill/main.js', import.meta.url))
  const stepsFile = join(projectDir, 'test/simulation/drill/ci.steps')
  // `--pushed` takes the app's images from a registry. Builds would add to an already long test, and test/system/features/images/travel
  // covers them.
  const flags = ['--pushed', '--steps', stepsFile, '--engine', dirname(dockerd ?? '')]
  const drill = spawn(process.execPath, [main, ...flags])
  const [transcript, errors, [code]] = await Promise.all([text(drill.stdout), text(drill.stderr), once(drill, 'close')])
  t.equal(code, 0, 'the drill exits 0', { story: `${transcript.slice(-6_000)}${errors}` })
  t.ok(transcript.includes(`all promises held: ${parseSteps(readFileSync(stepsFile, 'utf8')).length} steps`))
})
