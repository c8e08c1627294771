/**
 * A test program that runs the process driver as PID 1, as in a container. It runs tasks of several kinds, and prints their
 * outcomes and the number of zombie processes as JSON.
 */
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Unit, UnitEnd } from '../../../../../lib/runtime/drivers/index.js'
import { processDriver } from '../../../../../lib/runtime/drivers/index.js'
import { assigned } from '../task.js'

const driver = processDriver()
const neverAborted = new AbortController().signal
const start = async (...command: string[]): Promise<Unit> => {
  const unit = await driver.prepare(assigned({ command, workingDir: '/' }), neverAborted)
  await unit.start(neverAborted)
  return unit
}
const linesOf = async (unit: Unit): Promise<string[]> => {
  const lines: string[] = []
  for await (const { text } of unit.logs({})) lines.push(text)
  return lines
}
const ready = async (unit: Unit): Promise<void> => {
  for await (const _ of unit.logs({ follow: true })) return
}

const ends: UnitEnd[] = []
const leavesChildren = await start(
  'sh',
  '-c',
  'echo "$SKEIN_TASK in $PWD"; echo to the path > /dev/stdout; sleep 1000 & setsid sleep 1000 & exit 3',
)
ends.push(await leavesChildren.wait())
// Signal 34 is a real-time signal, for which Node has no name.
ends.push(await (await start('sh', '-c', 'kill -34 $$')).wait())
const obeysSigterm = await start('sh', '-c', 'echo ready; exec sleep 1000')
await ready(obeysSigterm)
await obeysSigterm.stop(60_000)
ends.push(await obeysSigterm.wait())
const ignoresSigterm = await start('sh', '-c', "trap '' TERM; echo ready; while :; do sleep 0.05; done")
await ready(ignoresSigterm)
await ignoresSigterm.stop(10)
ends.push(await ignoresSigterm.wait())

const dir = mkdtempSync(join(tmpdir(), 'skein-first-'))
const badScript = join(dir, 'odd')
writeFileSync(badScript, '#!/no/such/interpreter\n')
chmodSync(badScript, 0o755)
const refused: unknown = await start(badScript).then(
  () => undefined,
  (error: NodeJS.ErrnoException) => error.code,
)
rmSync(dir, { recursive: true })
const lines = await linesOf(leavesChildren)
await driver.close?.()
const states = readdirSync('/proc').flatMap((name) => (/^\d+$/.test(name) ? stateOf(name) : []))
console.log(JSON.stringify({ pid: process.pid, ends, lines, refused, zombies: states.filter((state) => state === 'Z').length }))

function stateOf(pid: string): string[] {
  try {
    return [/.*\) (.)/s.exec(readFileSync(`/proc/${pid}/stat`, 'latin1'))?.[1] ?? '']
  } catch {
    return [] // it ended while we looked
  }
}
