/**
 * Tests that the CLI reads a stack file from bash's process substitution, `<(...)`. The error about the misspelt key proves that
 * the file was read.
 */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import t from 'tap'

const cli = fileURLToPath(new URL('../../../../npm/cli.js', import.meta.url))

t.test(
  'process substitution is a pipe whose writer may be gone already',
  { skip: !existsSync('/bin/bash') && 'needs bash' },
  (t) => {
    const commandLine = `sleep 0 | true; "$0" "$1" stack deploy shop --connect skein://x@127.0.0.1:1 --timeout 60s -c <(printf 'services: {a: {comand: x}}')`
    const { stderr } = spawnSync('/bin/bash', ['-c', commandLine, process.execPath, cli], { encoding: 'utf8', timeout: 60_000 })
    t.match(stderr, /unknown key; did you mean `command`/)
    t.end()
  },
)
