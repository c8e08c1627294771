import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import t from 'tap'

/** Runs `npm run release-check` in a child process, because tap's promise hooks slow whole peers down. */
export async function runSearch(flags: readonly string[], nodeFlags: readonly string[] = []) {
  const main = fileURLToPath(new URL('main.js', import.meta.url))
  const child = spawn(process.execPath, ['--min-semi-space-size=32', ...nodeFlags, main, ...flags])
  const [output, errors] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')])
  return { code: child.exitCode, output: output + errors }
}

/** Declares a test that searches releases with these flags. It fails with a replay command for each violation. */
export function testSearch(what: string, flags: readonly string[]): void {
  t.setTimeout(0)
  t.test(`all properties of releases hold ${what}`, { timeout: 1_790_000 }, async (t) => {
    const { code, output } = await runSearch(flags)
    for (const [, message = '', replay] of output.matchAll(/^VIOLATED (.*): (npm run .*)$/gm)) t.fail(message, { replay })
    t.comment(output.match(/^seed .*/gm)?.at(-1) ?? '')
    t.equal(code, 0, 'the search ends without a violation', { output })
  })
}
