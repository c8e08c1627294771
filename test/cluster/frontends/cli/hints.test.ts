/**
 * Tests the "Did you mean" hints for typos, and for commands that users know from Docker, Compose or kubectl. `run` executes the
 * CLI against a fake cluster and returns the exit code, which is 2 for a usage error.
 */
import t from 'tap'
import { flagAlternatives } from '../../../../lib/frontends/cli/flag-alternatives.js'
import { commandEquivalents } from '../../../../lib/frontends/cli/hints.js'
import { buildProgram } from '../../../../lib/frontends/cli/program.js'
import { createPeer } from '../../../../lib/index.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'

t.test('every suggested command exists, and its parser accepts the suggestion', async (t) => {
  for (const line of new Set(Object.values(commandEquivalents).flat())) {
    const words = line.split(' ')
    const parser = await buildProgram(fakeDeps(), () => undefined, words[0])
    parser.hook('preAction', () => Promise.reject(new Error('accepted')))
    const outcome = line === '--version' ? { code: 'commander.version' } : { message: /^accepted$/ }
    await t.rejects(parser.parseAsync(words, { from: 'user' }), outcome, line)
  }
})

t.test('every foreign command in the table is a usage error that suggests its equivalents', async (t) => {
  // The table maps other tools' commands, separated by commas, to the skein commands to suggest.
  for (const [habits, meant] of Object.entries(commandEquivalents))
    for (const line of habits.split(', ')) {
      const deps = fakeDeps()
      t.equal(await run(deps, line), 2, line)
      t.strictSame(deps.err().match(/(?<=`skein )[^`]+/g), meant, line)
    }
})

t.test('there is one suggestion, whatever surrounds the command', async (t) => {
  const cases = {
    '--context prod logs -f --tail 5 web': '`skein service logs',
    '--namespace logs ps -a': '`skein task ls`',
    'exec -it web sh': '`skein task exec',
    'down -v': '`skein compose down',
    'get -n shop pods -o wide': '`skein task ls`?',
    'swarm join --token x': '`skein up --join',
    'volume snapshot delete x': '`skein volume snapshot rm`',
    'help logs': '`skein service logs',
    '--wide help swarm init': '`skein up`',
    'logs --help': '`skein service logs',
    'task help stop': '`skein service stop',
    'help serivce': 'service?',
    'node drian -h': 'drain?',
    'volume snapshot creat db': 'create?',
  }
  for (const [line, meant] of Object.entries(cases)) {
    const deps = fakeDeps()
    t.strictSame([await run(deps, line), deps.out(), deps.urls], [2, '', []], line)
    t.match(deps.err(), `Did you mean ${meant}`, line)
    t.equal(deps.err().split('Did you mean').length, 2, line)
  }
})

t.test('a word gets no hint under a command where it means something else', async (t) => {
  for (const line of ['queue scale', 'constructor', 'help __proto__']) {
    const deps = fakeDeps()
    t.equal(await run(deps, line), 2, line)
    t.notMatch(deps.err(), '`skein', line)
  }
})

t.test('valid commands and requests for help still succeed', async (t) => {
  for (const line of ['service list', 'help service', 'service help list', 'service logs web -h', '--help service', 'lab -h'])
    t.equal(await run(fakeDeps(), line), 0, line)
})

t.test('skein down without a peer points to skein stack rm', async (t) => {
  const deps = fakeDeps({ cwd: t.testdir(), env: {} })
  t.equal(await run(deps, 'down'), 1)
  t.match(deps.err(), /ERR_SKEIN_DIR_UNUSABLE.*`skein stack rm STACK`/)
})

t.test('skein down says what it has done and what is left if Docker is down', async (t) => {
  const dir = t.testdir()
  await (await createPeer({ dir })).stop()
  const deps = fakeDeps({ env: { SKEIN_DIR: dir } })
  t.equal(await run(deps, `down --docker ${dir}/none.sock`), 5)
  t.match(deps.err(), /no peer was running, but containers may remain: the Docker engine .* run skein down again/)
})

t.test("every one of Docker's flags in the table is a usage error that names the alternative", async (t) => {
  const examples: Record<string, string> = {
    '*': 'status',
    'ls, ps, services': 'service ps web, node ls, stack services shop',
    inspect: 'service inspect web, node inspect m1',
    logs: 'service logs web, task logs web.1',
    'rm, revoke': 'network rm front, access revoke ci',
  }
  const program = await buildProgram(fakeDeps(), () => undefined)
  for (const [scope, flags] of Object.entries(flagAlternatives))
    for (const [keys, advice] of Object.entries(flags))
      for (const line of (examples[scope] ?? scope).split(', ')) {
        for (const flag of keys.split(', ')) {
          const deps = fakeDeps()
          t.match([await run(deps, `${line} ${flag}`), deps.err()], [2, `has no ${flag}; ${advice}`], `${line} ${flag}`)
        }
        const command = line.split(' ').reduce((at, word) => at.commands.find((each) => each.name() === word) ?? at, program)
        for (const [, flag] of advice.matchAll(/`(--[a-z-]+)/g))
          t.ok(
            command.options.some(({ long }) => long === flag),
            `${line} has ${flag}`,
          )
      }
})

t.test("Docker's habits get advice in whole command lines", async (t) => {
  const cases = {
    'run --rm -it alpine sh': 'service run SERVICE -- COMMAND',
    'run -dit alpine': 'task exec -it',
    'run --memory=1g alpine': '--limit-memory',
    'service update web --add-host db:10.0.0.1': '--host-add NAME:IP',
    'service ls --format {{.Name}}': '--format json',
    'job run -- node migrate.js up': 'service run SERVICE -- COMMAND',
    'job run web -- node migrate.js': 'service run SERVICE -- COMMAND',
  }
  for (const [line, advice] of Object.entries(cases)) {
    const deps = fakeDeps()
    t.match([await run(deps, line), deps.err()], [2, advice], line)
  }
})
