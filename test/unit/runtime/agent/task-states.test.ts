/**
 * Tests the state machine with which a node runs a task. `nextTaskAction(state, desired, hasUnit)` picks the next step, and
 * `stateAfterStep` turns its result into a new state. A unit is the driver's handle for a prepared task.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { parseTaskText } from '../../../../lib/model/legacy-text/tasks.js'
import {
  canAdvance,
  type DesiredState,
  isTerminal,
  type TaskState,
  taskStateRank,
  taskStates,
} from '../../../../lib/model/tasks/task.js'
import {
  laterDesired,
  nextTaskAction,
  type ObservedTaskState,
  stateAfterStep,
  type TaskStepResult,
} from '../../../../lib/runtime/agent/task-states.js'

const desiredStates: readonly DesiredState[] = ['ready', 'running', 'shutdown', 'remove']
const agentStates: readonly TaskState[] = ['assigned', 'accepted', 'preparing', 'ready', 'starting', 'running']

t.test('the normal path is accepted, preparing, ready, starting, running, complete', async (t) => {
  const walked: TaskState[] = []
  let state: TaskState = 'assigned'
  let hasUnit = false
  for (;;) {
    const action = nextTaskAction(state, 'running', hasUnit)
    if (action.type === 'end') break
    const outcomes: Record<string, TaskStepResult> = {
      prepare: { type: 'prepared' },
      start: { type: 'started' },
      wait: { type: 'ended', code: 0 },
    }
    state =
      action.type === 'advance'
        ? action.to
        : (stateAfterStep(state, outcomes[action.type] as TaskStepResult) as ObservedTaskState).state
    if (action.type === 'prepare') hasUnit = true
    walked.push(state)
  }
  t.same(walked, ['accepted', 'preparing', 'ready', 'starting', 'running', 'complete'])
})

t.test('a task with desired state ready is prepared and held until the desired state is running', async (t) => {
  t.same(nextTaskAction('preparing', 'ready', false), { type: 'prepare' })
  t.same(nextTaskAction('ready', 'ready', true), { type: 'hold' })
  t.same(nextTaskAction('ready', 'running', true), { type: 'advance', to: 'starting' })
})

t.test('a task that is ready but lost its unit in a restart is prepared again without a step back', async (t) => {
  t.same(nextTaskAction('ready', 'running', false), { type: 'prepare' })
  t.equal(stateAfterStep('ready', { type: 'prepared' }), undefined)
})

t.test('an error before the start rejects the task, and a later error fails it', async (t) => {
  for (const state of agentStates) {
    const wanted = taskStateRank(state) < taskStateRank('starting') ? 'rejected' : 'failed'
    t.same(
      stateAfterStep(state, { type: 'refused', reason: { code: 'other', detail: 'no' } }),
      { state: wanted, reason: { code: 'other', detail: 'no' } },
      state,
    )
  }
})

t.test('an exit code of 0 completes, every other one fails, both with a reason', async (t) => {
  t.equal(stateAfterStep('running', { type: 'ended', code: 0, isInterrupted: true })?.state, 'failed')
  t.same(stateAfterStep('running', { type: 'ended', code: 0 }), { state: 'complete', reason: { code: 'finished' }, exitCode: 0 })
  t.same(stateAfterStep('running', { type: 'ended', code: 3 }), {
    state: 'failed',
    reason: { code: 'exited', exitCode: 3 },
    exitCode: 3,
  })
  t.same(stateAfterStep('running', { type: 'ended', code: 137, reason: { code: 'other', detail: 'killed by SIGKILL' } }), {
    state: 'failed',
    reason: { code: 'other', detail: 'killed by SIGKILL' },
    exitCode: 137,
  })
})

t.test('a terminal state never changes, whatever is desired or observed', async (t) => {
  for (const state of taskStates.filter(isTerminal)) {
    for (const desire of desiredStates) t.same(nextTaskAction(state, desire, true), { type: 'end' })
  }
})

t.test('the desired state never moves backwards', async () => {
  await fc.assert(
    fc.property(fc.array(fc.constantFrom(...desiredStates)), (requested) => {
      let present: DesiredState = 'ready'
      for (const desire of requested) {
        const before: DesiredState = present
        present = laterDesired(present, desire)
        if (
          desiredStates.indexOf(present) < desiredStates.indexOf(before) ||
          desiredStates.indexOf(present) < desiredStates.indexOf(desire)
        )
          return false
      }
      return true
    }),
  )
})

const outcome: fc.Arbitrary<TaskStepResult> = fc.oneof(
  fc.constant<TaskStepResult>({ type: 'prepared' }),
  fc.constant<TaskStepResult>({ type: 'started' }),
  fc.record({ type: fc.constant('ended' as const), code: fc.integer({ min: 0, max: 255 }) }),
  fc.record({ type: fc.constant('stopped' as const) }),
  fc.record({ type: fc.constant('refused' as const), reason: fc.string().map(parseTaskText) }),
)

t.test(
  'in any interleaving of desired states, actions, errors and restarts, states only advance and no task starts unasked',
  async () => {
    // `desire` changes the desired state, `act` performs the next action, and `restart` loses the unit. `stray` offers a result
    // that belongs to no current action.
    const step = fc.oneof(
      fc.record({ type: fc.constant('desire' as const), desire: fc.constantFrom(...desiredStates) }),
      fc.record({ type: fc.constant('act' as const), goesWell: fc.boolean(), code: fc.integer({ min: 0, max: 2 }) }),
      fc.record({ type: fc.constant('restart' as const) }),
      fc.record({ type: fc.constant('stray' as const), outcome }),
    )
    await fc.assert(
      fc.property(fc.constantFrom(...desiredStates), fc.array(step, { maxLength: 60 }), (first, steps) => {
        let state = 'assigned' as TaskState
        let desired = first
        let hasUnit = false
        let starts = 0
        const advanceTo = (observation: ObservedTaskState | undefined): void => {
          if (observation === undefined) return
          if (!canAdvance(state, observation.state)) throw new Error(`${state} → ${observation.state}`)
          state = observation.state
        }
        for (const step of steps) {
          if (step.type === 'desire') desired = laterDesired(desired, step.desire)
          else if (step.type === 'restart') hasUnit = false
          // A late or stale outcome must never move the state backwards.
          else if (step.type === 'stray') {
            const found = stateAfterStep(state, step.outcome)
            if (found !== undefined && (isTerminal(state) || !canAdvance(state, found.state))) return false
          } else {
            const action = nextTaskAction(state, desired, hasUnit)
            const refused: TaskStepResult = { type: 'refused', reason: { code: 'other', detail: 'no' } }
            if (action.type === 'advance') {
              if (action.to === 'starting' && desired !== 'running') return false
              advanceTo({ state: action.to, reason: { code: action.to } })
            } else if (action.type === 'prepare') {
              advanceTo(stateAfterStep(state, step.goesWell ? { type: 'prepared' } : refused))
              hasUnit = step.goesWell
            } else if (action.type === 'start') {
              if (desired !== 'running' || ++starts > 1) return false
              advanceTo(stateAfterStep(state, step.goesWell ? { type: 'started' } : refused))
            } else if (action.type === 'wait') advanceTo(stateAfterStep(state, { type: 'ended', code: step.code }))
            else if (action.type === 'stop') advanceTo(stateAfterStep(state, { type: 'stopped' }))
            else if (action.type === 'hold' && desired !== 'ready') return false
            if (action.type === 'stop' && state !== 'shutdown') return false
          }
          if (state === 'rejected' && starts > 0) return false
        }
        return true
      }),
      { numRuns: 2000 },
    )
  },
)

t.test('repeated actions always reach an end: no state loops', async () => {
  await fc.assert(
    fc.property(fc.constantFrom(...agentStates), fc.constantFrom(...desiredStates), fc.boolean(), (state, desired, hasUnit) => {
      let present: TaskState = state
      let unit = hasUnit
      for (let actions = 0; actions < 10; actions++) {
        const action = nextTaskAction(present, desired, unit)
        if (action.type === 'end') return true
        if (action.type === 'hold') return desired === 'ready'
        if (action.type === 'prepare') unit = true
        const outcomes: Record<string, TaskStepResult> = {
          prepare: { type: 'prepared' },
          start: { type: 'started' },
          wait: { type: 'ended', code: 1 },
          stop: { type: 'stopped' },
        }
        present =
          action.type === 'advance'
            ? action.to
            : (stateAfterStep(present, outcomes[action.type] as TaskStepResult)?.state ?? present)
      }
      return false
    }),
  )
})
