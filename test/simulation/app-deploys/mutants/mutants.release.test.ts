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

const simulation = [fileURLToPath(new URL('../main.js', import.meta.url)), '--bail', '--seeds', '12']
const peers = [fileURLToPath(new URL('../../../virtual/control/manager/app-deploys.test.js', import.meta.url))]
const votingPeers = [fileURLToPath(new URL('../../../virtual/control/manager/votes.test.js', import.meta.url))]
const paxos = [fileURLToPath(new URL('../../../unit/peer/founding/paxos.test.js', import.meta.url))]
const members = 'control/manager/members'
const [votes, controller] = [`${members}/votes`, `${members}/voter-controller`]

/**
 * `test` selects a test in `program`. Without them, the seeded deploy simulation runs, on the cells that match `only`. It prints "expected ok" if a deploy that
 * should lose nothing has another outcome, and "got empty" if a second, empty cluster was bootstrapped.
 */
const mutants: Record<
  string,
  Mutation & { readonly fails: RegExp; readonly only?: string; readonly program?: string[]; readonly test?: string }
> = {
  'a stopping manager does not wait for its demotion': {
    file: `${members}/succession`,
    returns: ['awaitsDemotion', 'false'],
    fails: /expected ok/,
  },
  'a stopping manager exits before the voters know of its demotion': {
    file: `${members}/succession`,
    returns: ['awaitsLaterWrite', 'false'],
    only: 'as it demotes',
    fails: /expected ok/,
  },
  'a stopping voter that keeps its vote exits before the other votes have moved': {
    file: `${members}/succession`,
    returns: ['awaitsOtherVotes', 'false'],
    only: 'The voters stop together',
    fails: /expected ok/,
  },
  'a stopping leader does not complete a demotion': {
    file: `${members}/role-controller`,
    returns: ['isForStoppingLeader', "type === 'change'"],
    only: 'while it removes',
    fails: /expected ok/,
  },
  'an even number of managers votes': { file: votes, returns: ['largestOdd', 'count'], fails: /expected ok|managers vote/ },
  'age does not decide who votes': {
    file: votes,
    returns: ['byAge', '0'],
    only: 'stop first, 4 |',
    fails: /a younger manager votes/,
  },
  'newcomers get a majority': { file: votes, returns: ['isNewcomer', 'false'], only: 'crashes', fails: /expected ok/ },
  'all newcomers start at once': { file: votes, returns: ['isHeldBack', 'false'], only: 'stop first, 3 |', fails: /expected ok/ },
  'a successor is promoted before the dead voter goes': {
    file: votes,
    returns: ['goesBeforeSuccessor', 'false'],
    only: 'two changes',
    fails: /expected ok/,
  },
  'voters are demoted in any order': {
    file: votes,
    returns: ['demotionRank', '0'],
    only: 'A second voter crashes',
    fails: /expected ok/,
  },
  'the voters shrink by way of two': {
    file: votes,
    returns: ['skipsTwoVoters', 'false'],
    only: 'before the voters shrink',
    fails: /expected ok/,
  },
  'the voters grow by way of two': {
    file: votes,
    returns: ['skipsTwoVoters', 'false'],
    only: 'as the voters grow',
    fails: /expected ok/,
  },
  'votes move although no manager stays': {
    file: votes,
    returns: ['lastVoters', 'voters.slice(0, 1)'],
    only: 'Stop together',
    fails: /FAILED/,
  },
  'absent servers lose their votes': { file: votes, returns: ['seatHolders', '[]'], only: 'managers: ', fails: /managers: / },
  'three voters shrink without waiting for further stops': {
    file: controller,
    returns: ['awaitsFurtherStops', 'false'],
    program: votingPeers,
    test: 'stop together',
    fails: /not ok.*stop together/,
  },
  'voters change before the chosen ones have responded': {
    file: controller,
    returns: ['#haveResponded', 'true'],
    only: 'crashes',
    fails: /expected ok|no leader/,
  },
  'an unresponsive manager goes on counting': {
    file: `${members}/presence`,
    returns: ['hasPassed', 'true'],
    only: 'crashes',
    fails: /expected ok|managers vote/,
  },
  'a new manager is ready before the votes are at rest': {
    file: controller,
    returns: ['isSettled', 'true'],
    fails: /expected ok/,
  },
  'a sole voter commits alone': { file: 'raft/core/standby-wait', returns: ['applies', 'false'], fails: /rests on one disk/ },
  'a sole voter waits for a dead standby': {
    file: 'raft/core/standby-wait',
    returns: ['tick', 'false'],
    only: 'crashes',
    fails: /writes stopped|expected ok|recovery step/,
  },
  'founders do not wait for their probes': {
    file: 'peer/founding/probes',
    returns: ['mayBootstrap', 'true'],
    only: 'Single instance, start first',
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
  'a second cluster is ignored': {
    file: 'model/nodes/duplicates',
    returns: ['update', 'undefined'],
    only: 'isolated',
    fails: /not reported/,
  },
  'a lost quorum is not reported': {
    file: `${members}/quorum-loss`,
    returns: ['describeQuorumLoss', 'undefined'],
    only: 'Single',
    fails: /no recovery step/,
  },
}

t.setTimeout(890_000)
for (const [name, { fails, only = '', program = [...simulation, '--only', only], test, ...mutation }] of Object.entries(mutants))
  t.test(`a test fails if ${name}`, { timeout: 300_000 }, async (t) => {
    const env = { PATH: process.env.PATH, TMPDIR: t.testdir(), TAP_TIMEOUT: '300', TAP_GREP: `/${test}/` }
    const run = spawn(process.execPath, [...mutantArguments(mutation), ...program], { env })
    const [output, errors] = await Promise.all([text(run.stdout), text(run.stderr), once(run, 'close')])
    t.match(output + errors, fails)
  })
