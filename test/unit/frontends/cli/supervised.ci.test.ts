/**
 * Tests how `skein up` detects that it runs under nohup, and which failures a supervisor should answer with a restart. The
 * samples imitate `status` and `fdinfo` in Linux's /proc. SIGHUP is the lowest bit of the `SigIgn` mask.
 */
import t from 'tap'
import { type ErrorCode, SkeinError } from '../../../../lib/base/errors.js'
import { type HangupEvidence, outlivesTerminal } from '../../../../lib/frontends/cli/hangup.js'
import { deservesRestart } from '../../../../lib/frontends/cli/restart.js'

t.test('a peer outlives its terminal if it was started with SIGHUP ignored', (t) => {
  // Node resets ignored signals at startup, so nohup must be inferred. `own` and `parent` are the `status` files of the process
  // and its parent, and `command` is the shell's `$_`. `stdin` is the `fdinfo` of stdin: nohup replaces a terminal there with a
  // write-only file, whose flags end in 1.
  const nothing: HangupEvidence = { own: undefined, parent: undefined, stdin: undefined, command: undefined }
  const status = (mask: string): string => `Name:\tnode\nSigBlk:\t0000000000000000\nSigIgn:\t${mask}\nSigCgt:\t0000000108004602\n`
  const rows: [name: string, traces: Partial<HangupEvidence>, outlives: boolean][] = [
    ['no traces', {}, false],
    [
      'an ordinary shell',
      { own: status('0000000001001000'), parent: status('0000000000384004'), command: '/usr/bin/node' },
      false,
    ],
    ['SIGHUP is still ignored', { own: status('0000000001001001') }, true],
    ['the parent runs under nohup', { parent: status('0000000000384005') }, true],
    ['a shell started nohup', { command: '/usr/bin/nohup' }, true],
    ['a program of a similar name', { command: '/opt/my-nohup' }, false],
    ['nohup replaced stdin with a write-only file', { stdin: 'pos:\t0\nflags:\t0100001\nmnt_id:\t25\n' }, true],
    ['stdin can be read', { stdin: 'pos:\t0\nflags:\t0100000\nmnt_id:\t25\n' }, false],
    ['a terminal', { stdin: 'pos:\t0\nflags:\t0100002\nmnt_id:\t25\n' }, false],
  ]
  for (const [name, traces, outlives] of rows) t.equal(outlivesTerminal({ ...nothing, ...traces }), outlives, name)
  t.end()
})

t.test('a permanent failure is not worth a restart', (t) => {
  const error = (code: ErrorCode): SkeinError => new SkeinError(code, 'words', {} as never)
  for (const code of ['ERR_SKEIN_CORRUPT', 'ERR_SKEIN_REMOVED', 'ERR_SKEIN_LOCKED'] as const)
    t.equal(deservesRestart(error(code)), false, code)
  for (const code of ['ERR_SKEIN_PORT_IN_USE', 'ERR_SKEIN_STORAGE', 'ERR_SKEIN_UNREACHABLE', 'ERR_SKEIN_DIR_UNUSABLE'] as const)
    t.equal(deservesRestart(error(code)), true, code)
  t.equal(deservesRestart(new Error('a bug')), true)
  t.end()
})
