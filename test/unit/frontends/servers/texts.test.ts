/** Tests how the server installer parses ssh targets and ssh's errors, and reads and writes systemd units and environment files. */
import * as fc from 'fast-check'
import t from 'tap'
import { parseTarget, sshArguments, sshFailure } from '../../../../lib/frontends/servers/ssh.js'
import {
  changeEnv,
  expandUnitArgs,
  readEnv,
  readUnit,
  serverPaths,
  systemdLiteral,
  unitFiles,
} from '../../../../lib/frontends/servers/unit.js'

const seeded = { seed: 62, numRuns: 300 }
const awkward = fc.string({ unit: fc.constantFrom(...' \t"\'\\$%`;#=-@:[]/.0a{}ü'), maxLength: 20 })

t.test('ssh targets are parsed, and those that could inject options or commands are rejected', async (t) => {
  // Maps each target to its expected user, host and port.
  const cases = {
    h1: [undefined, 'h1', undefined],
    'admin@h1.example.com:2222': ['admin', 'h1.example.com', 2222],
    'ssh://a@corp@10.0.0.1:22': ['a@corp', '10.0.0.1', 22],
    'root@2001:db8::1': ['root', '2001:db8::1', undefined],
    'root@[fe80::1%eth0]:23': ['root', 'fe80::1%eth0', 23],
  }
  for (const [target, parts] of Object.entries(cases)) t.strictSame(Object.values(parseTarget(target)), parts)
  for (const target of ['', '-v', 'a@-v', 'h 1', 'h;id', '$(id)', 'h:0', 'h:70000', 'h\n', '[h]', 'h'.repeat(400)])
    t.throws(() => parseTarget(target), { code: 'ERR_SKEIN_INVALID_OPTION' }, JSON.stringify(target.slice(0, 10)))
  t.throws(() => parseTarget('root:hunter2@h1'), { message: /got other text$/ })
  const isPlain = (target: string): boolean => {
    try {
      return sshArguments(target, {}).every((word) => /^(?:-\w|--|[\w:][\w.@:%=-]*)$/.test(word))
    } catch (error) {
      return (error as { code?: string }).code === 'ERR_SKEIN_INVALID_OPTION'
    }
  }
  await t.resolves(fc.assert(fc.property(awkward, isPlain), seeded))
})

t.test('the error output of ssh is classified by reason', async (t) => {
  const cases = {
    'No ED25519 host key is known for h and you have requested strict checking.\nHost key verification failed.':
      'unknown-host-key',
    '@ WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED! @\nHost key verification failed.': 'changed-host-key',
    'a@h: Permission denied (publickey).': 'refused-key',
    'sh: 1: exec: sudo: not found': 'sudo',
    "Can't open user config file x: No such file or directory": 'ssh-config',
    ENOENT: 'no-ssh',
  }
  for (const [stderr, reason] of Object.entries(cases)) t.match(sshFailure('h', stderr).detail, { reason })
  t.match(
    sshFailure('h', '', 'Please login as the user "ubuntu".\n\n').message,
    'the server says: Please login as the user "ubuntu".',
  )
  t.equal(sshFailure('h', 'ssh: connect to host h port 22: Connection timed out').code, 'ERR_SKEIN_UNREACHABLE')
})

const handWrittenUnit = `# /etc/systemd/system/x.service
# A comment.
[Service]
Environment="A=b c" MORE="--label a=b"
EnvironmentFile=-/etc/skein.env
ExecStart=/usr/bin/env skein up --dir /old

# /etc/systemd/system/x.service.d/shop.conf
[Service]
ExecStart=
ExecStart=/usr/bin/env skein up --dir %S/skein \\
  # A comment inside the command.
  --name %H '--acme-dns-command=x "y"' $MORE
`

t.test('the last ExecStart of a hand-written unit is read, and is overridden only when a setting changes', async (t) => {
  const adopted = readUnit(handWrittenUnit)
  t.match(adopted, { startFile: '/etc/systemd/system/x.service.d/shop.conf', env: { A: 'b c' }, envFiles: ['/etc/skein.env'] })
  const flags = adopted?.flags ?? []
  t.strictSame(expandUnitArgs(flags, 'h1', adopted?.env ?? {}), [
    '--dir',
    '/var/lib/skein',
    '--name',
    'h1',
    '--acme-dns-command=x "y"',
    '--label',
    'a=b',
  ])
  // The systemd drop-in with which the installer takes over ("adopts") the unit. `folder` starts with skein's version.
  const dropIn = (folder: string, flags: readonly string[]) =>
    unitFiles({ name: 'x.service', dir: serverPaths.dir, adopted, folder, flags })[serverPaths.dropIn('x.service')]
  t.notMatch(dropIn('0.10.0-adopted', flags), /^ExecStart=/m, "the unit's own line stays in force")
  t.match(
    dropIn('0.10.0-a', [...flags, '--keep-tasks']),
    /^Type=notify$[\s\S]*^ExecStart=\nExecStart=.* --name %H .* --keep-tasks$/m,
  )
  t.equal(readUnit('[Service]\nExecStart=/usr/bin/skein dashboard\n'), undefined)
})

t.test('any flag and any variable is read as it was written, and no text makes a reader throw', async (t) => {
  const flagsReturn = fc.property(fc.array(awkward), (args) => {
    const setup = {
      name: 's.service',
      dir: serverPaths.dir,
      adopted: undefined,
      folder: '0.6.0-a',
      flags: args.map(systemdLiteral),
    }
    const read = readUnit(unitFiles(setup)[serverPaths.unit('s.service')] ?? '')
    return JSON.stringify(expandUnitArgs(read?.flags ?? [], 'h', {})) === JSON.stringify(args)
  })
  const variablesReturn = fc.property(awkward, (value) => {
    const text = changeEnv('# mine\nexport A=1\nB = old\nC=3\n', { B: value, C: null })
    return JSON.stringify(readEnv(text)) === JSON.stringify({ B: value }) && text.startsWith('# mine\nexport A=1\n')
  })
  const noThrow = fc.property(fc.array(awkward), (lines) => {
    readEnv(lines.join('\nA='))
    expandUnitArgs(readUnit(`ExecStart=skein up ${lines.join('\nEnvironment=')}`)?.flags ?? [], 'h', {})
  })
  await t.resolves(fc.assert(flagsReturn, seeded))
  await t.resolves(fc.assert(variablesReturn, seeded))
  await t.resolves(fc.assert(noThrow, seeded))
})

t.test('exactly the unit of the peer is exempt from needrestart', async (t) => {
  const setup = { name: 'skein@a-b.service', dir: serverPaths.dir, adopted: undefined, folder: '0.10.0-a', flags: [] }
  // In Perl, an unescaped @ would name an array.
  t.equal(unitFiles(setup)[serverPaths.needrestart]?.split('\n')[1], '$nrconf{override_rc}{qr(^skein\\@a\\-b\\.service$)} = 0;')
})
