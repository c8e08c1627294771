/**
 * Checks which Docker engine the container tests get. Without the unpacked engine they fall back to the installed one. This test
 * then skips, which fails CI.
 */
import { execFileSync } from 'node:child_process'
import t from 'tap'
import { enterLab, unpackedDockerd } from '../../../../support/engine.js'

const lab = await enterLab()
t.setTimeout(300_000)
const skip =
  (process.env.SKEIN_TEST_DOCKERD !== undefined && '--engine or SKEIN_TEST_DOCKERD has chosen the engine') ||
  (unpackedDockerd === undefined && 'container tests use the installed engine; scripts/unpack-engine.sh gets the newest')

t.test("container tests run on the unpacked engine, with containerd's image store", { skip }, async (t) => {
  const engine = await lab.sharedEngine()
  const { Version } = await engine.docker.version()
  t.match(execFileSync(String(unpackedDockerd), ['--version'], { encoding: 'utf8' }), `version ${Version},`)
  // The script's last resort is Debian stable, and Debian 13 has Docker 26.
  t.ok(Number.parseInt(Version, 10) >= 26, `Docker ${Version} is 26 or later`)
  t.ok(await engine.hasContainerdStore())
})
