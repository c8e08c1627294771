/** Tests the shell snippet with which the server installer checks that a Node binary runs, using scripts in place of Node. */
import { spawnSync } from 'node:child_process'
import { chmodSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { readNodeVersion } from '../../../../lib/frontends/servers/install.js'

t.test('a Node that lacks libatomic is not reported as damaged', async (t) => {
  const cases = [
    ['echo 26.0.0', /^26.0.0\n$/],
    ['echo "error while loading shared libraries: libatomic.so.1" >&2; exit 127', /needs libatomic; install it/],
    ['exit 126', /is damaged/],
  ] as const
  for (const [program, message] of cases) {
    const cwd = t.testdir({ bin: { node: `#!/bin/sh\n${program}` } })
    chmodSync(join(cwd, 'bin/node'), 0o755)
    const script = `fail() { echo "$1"; exit 1; }; ${readNodeVersion}; echo "$version"`
    t.match(spawnSync('sh', ['-ec', script], { cwd, encoding: 'utf8' }).stdout, message)
  }
})
