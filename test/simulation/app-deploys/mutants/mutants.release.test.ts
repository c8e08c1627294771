/**
 * Mutation tests: each disables one rule that protects a cluster while its app is redeployed, and expects a test to fail.
 * `returns` names a function in `file` and the value that it is forced to return. `fails` must match the test's output.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { type Mutation, mutantArguments } from '../../../support/mutant.js'

const simulation = [fileURLToPath(new URL('../main.js', import.meta.url)), '--bail']
const peers = [fileURLToPath(new URL('../../../virtual/control/manager/app-deploys.test.js', import.meta.url))]
const paxos = [fileURLToPath(new URL('../../../unit/peer/founding/paxos.test.js', import.meta.url))]
const members = 'control/manager/members'

/**
 * `test` selects a test in `program`. Without them, the seeded deploy simulation runs. It prints "expected ok" if a deploy that
 * should lose nothing has another outcome, and "got empty" if a second, empty cluster was bootstrapped.
 */
const mutants: Record<string, Mutation & { readonly fails: RegExp; readonly program?: string[]; readonly test?: string }> = {
  'a manager keeps its vote while jobs drain': {
    file: `${members}/own-vote`,
    returns: ['announcesStop', 'false'],
    fails: /expected ok/,
  },
  'a single instance does not hand over': {
    file: `${members}/votes`,
    returns: ['isSingleHandOver', 'false'],
    fails: /Single instance, start first.*expected ok/,
  },
  'a new manager is ready before the votes are replaced': {
    file: `${members}/votes`,
    returns: ['isVoteSettled', 'true'],
    fails: /expected ok/,
  },
  'dead voters outlast a promotion': {
    file: `${members}/voter-controller`,
    returns: ['#recordPromotion', 'undefined'],
    fails: /Rolling.*expected ok/,
  },
  'founders do not wait for their probes': {
    file: 'peer/founding/probes',
    returns: ['mayBootstrap', 'true'],
    fails: /got empty/,
  },
  'repeated ballot steps are saved again': {
    file: 'peer/founding/paxos',
    returns: ['isSaved', 'false'],
    program: paxos,
    test: 'repeated ballot step',
    fails: /not ok.*is not saved again/,
  },
  'a development directory is accepted': {
    file: 'peer/joining/verify-cluster',
    returns: ['rejectStandalone', 'undefined'],
    program: peers,
    test: 'development directory',
    fails: /not ok.*development directory/,
  },
  'a second cluster is ignored': { file: 'model/nodes/duplicates', returns: ['update', 'undefined'], fails: /not reported/ },
  'a lost quorum is not reported': {
    file: `${members}/quorum-loss`,
    returns: ['describeQuorumLoss', 'undefined'],
    fails: /no recovery step/,
  },
}

t.setTimeout(890_000)
for (const [name, { fails, program = simulation, test, ...mutation }] of Object.entries(mutants))
  t.test(`a test fails if ${name}`, { timeout: 300_000 }, async (t) => {
    const env = { PATH: process.env.PATH, TMPDIR: t.testdir(), TAP_TIMEOUT: '300', TAP_GREP: `/${test}/` }
    const run = spawn(process.execPath, [...mutantArguments(mutation), ...program], { env })
    const [output, errors] = await Promise.all([text(run.stdout), text(run.stderr), once(run, 'close')])
    t.match(output + errors, fails)
  })
