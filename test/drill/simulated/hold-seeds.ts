/** The test of a range of seeds. The seeds are spread over several files, so that each file ends well within its time limit. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import t from 'tap'

/** The seeds run in a process of their own, because tap's hooks on promises and the source maps slow them down. */
export function holdSeeds(first: number, last: number): void {
  const timeout = 1_790_000
  t.setTimeout(timeout)
  t.test(`seeds ${first} to ${last} break no promise`, { timeout }, async (t) => {
    const main = fileURLToPath(new URL('../main.js', import.meta.url))
    const drill = spawn(process.execPath, [
      '--min-semi-space-size=16',
      main,
      '--simulated',
      '--seed',
      `${first}`,
      '--seeds',
      `${last - first + 1}`,
    ])
    const [story, errors, [code]] = await Promise.all([text(drill.stdout), text(drill.stderr), once(drill, 'close')])
    t.equal(code, 0, 'the drill exits 0', { story: `${story.slice(-6_000)}${errors}` })
    t.ok(story.includes(`all promises held: seeds ${first} to ${last}`))
  })
}
