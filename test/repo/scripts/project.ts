/** A small git repository with the real test runner, for tests of whole runs. */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { Test } from 'tap'
import { root } from '../../support/documents.js'

export function createProject(t: Test) {
  const dir = mkdtempSync(join(tmpdir(), 'skein-runner-'))
  t.teardown(() => rmSync(dir, { recursive: true }))
  const write = (path: string, content: string) => {
    mkdirSync(dirname(join(dir, path)), { recursive: true })
    writeFileSync(join(dir, path), content)
  }
  const git = (...args: string[]) => execFileSync('git', args, { cwd: dir, stdio: 'pipe' })
  for (const path of ['scripts/test', 'scripts/test.mjs', '.gitignore'])
    cpSync(join(root, path), join(dir, path), { recursive: true })
  symlinkSync(join(root, 'node_modules'), join(dir, 'node_modules'))
  write('scripts/build.mjs', '')
  write('package.json', '{"type":"module"}')
  git('init')
  return {
    dir,
    write,
    git,
    /** The body goes only into dist/, so replacing it changes no source. */
    writeTest(name: string, body: string) {
      write(`test/${name}.test.ts`, '')
      write(`dist/test/${name}.test.js`, `import t from 'tap'\n${body}`)
    },
    // Runs the test runner. `end` is its exit code, or the signal that killed it.
    async run(...args: string[]) {
      // The runner deletes its temporary directories unless it is killed.
      const runner = spawn(process.execPath, [join(dir, 'scripts/test.mjs'), ...args], { env: { ...process.env, TMPDIR: dir } })
      const [output, errors, [code, signal]] = await Promise.all([
        text(runner.stdout),
        text(runner.stderr),
        once(runner, 'close'),
      ])
      return { output: output + errors, end: code ?? signal }
    },
  }
}
