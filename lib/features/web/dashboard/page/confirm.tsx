/**
 * The dashboard's action buttons, and the confirmation dialog that sends the action. Buttons are disabled while the page's data
 * may be stale (`isOld`).
 */
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { PlanLine, PlannedAction, ServiceActionName, ServiceRow } from '../protocol.js'
import { sendAction } from './connection.js'
import { type PendingAction, useDashboard } from './dashboard-state.js'
import { useShowMore } from './parts.js'
import { useRead } from './use-cluster.js'

const labels = {
  scale: ['Scale', 'Tasks are started or stopped to reach this number of replicas.'],
  restart: ['Restart', 'Every task is replaced, as in a rolling update.'],
  run: ['Run now', 'The job runs now, whatever its schedule, unless a run is in progress.'],
  promote: ['Promote', 'The canary’s version replaces the other tasks.'],
  abort: ['Abort', 'The canary is stopped, and the last good version is restored.'],
  resume: ['Resume', 'The paused rollout resumes and retries its failed replicas.'],
  stop: [
    'Stop',
    'Its tasks are stopped, and its routes answer 503. Its data and settings stay. A deploy in progress is cancelled.',
  ],
  start: ['Start', 'Its tasks start again, after those of the stopped services that it depends on.'],
  stopStack: ['Stop', 'Every service is stopped, dependents first. Data and settings stay. A deploy in progress is cancelled.'],
  startStack: ['Start', 'Every stopped service starts again, after its dependencies.'],
  rollback: ['Roll back', 'The tasks are replaced with that version, with its secrets and configs.'],
  rollbackStack: ['Roll back', 'Every service returns to that release. Services that were added since are removed.'],
  drain: ['Drain', 'Its tasks move to other nodes. The drain is refused if a task fits nowhere else, or would lose its files.'],
  activate: ['Activate', 'The node accepts new tasks again.'],
  retryJob: ['Retry', 'The job runs again, with all its attempts.'],
  retryAll: ['Retry all', 'Every dead-letter job in this queue is retried, including those on other pages.'],
  promoteJob: ['Promote', 'The job’s delay ends now. Its group, a pause and the queue’s limits still apply.'],
  cancelJob: ['Cancel job', 'The job never runs again. If it is running, its handler is aborted.'],
} as const

export function ActionButton(proposal: PendingAction) {
  const { propose, isOld } = useDashboard()
  const [label] = labels[proposal.action.verb]
  return (
    <button
      type="button"
      class="small"
      disabled={isOld}
      aria-label={`${label} ${proposal.name}`}
      onClick={() => propose(proposal)}
    >
      {label}
    </button>
  )
}

export function ServiceButtons({ service, verbs }: { service: ServiceRow; verbs: readonly ServiceActionName[] }) {
  const { id: target, name, desired: replicas } = service
  if (!useDashboard().identity.mayOperate) return null
  return (
    <>
      {verbs.map((verb) => (
        <ActionButton key={verb} name={name} action={verb === 'scale' ? { verb, target, replicas } : { verb, target }} />
      ))}
    </>
  )
}

const planNames = { rollback: 'rollback', rollbackStack: 'stackRollback', drain: 'drain' } as const

function isPlanned(action: PendingAction['action']): action is PlannedAction {
  return action.verb in planNames
}

function planPathOf(action: PlannedAction): string {
  return action.verb === 'drain' ? action.target : `${encodeURIComponent(action.target)}?to=${action.to}`
}

type AwaitOutcome = (title: string, sent: Promise<void>) => void

/** Notices for the changes whose dialogs were closed before the response came. */
export function useOutcomes() {
  const [outcomes, setOutcomes] = useState<readonly (PlanLine & { readonly sent: Promise<void> })[]>([])
  const show = (sent: Promise<void>, line?: PlanLine): void =>
    setOutcomes((all) => [...all.filter((each) => each.sent !== sent), ...(line ? [{ ...line, sent }] : [])])
  const awaitOutcome: AwaitOutcome = (title, sent) => {
    show(sent, { tone: 'warn', text: `${title}: already sent, and may still take effect.` })
    sent.then(
      () => show(sent, { tone: 'ok', text: `${title}: the cluster has accepted it.` }),
      (error: Error) => show(sent, { tone: 'bad', text: `${title}: ${error.message}` }),
    )
  }
  const notices = outcomes.map(({ sent, tone, text }) => (
    <div key={sent} role="status" class={`notice outcome ${tone}`}>
      <div class="row">
        {text}
        <button type="button" class="small end" onClick={() => show(sent)}>
          Dismiss
        </button>
      </div>
    </div>
  ))
  return [notices, awaitOutcome] as const
}

/**
 * The confirmation dialog. `onClose` is called whenever it closes. If the request is still pending then, `onLeave` receives it
 * first, so that the page can show its outcome.
 */
export function Confirm({ action, name, onClose, onLeave }: PendingAction & { onClose: () => void; onLeave: AwaitOutcome }) {
  const pendingRequest = useRef<Promise<void> | undefined>(undefined)
  const dialog = useRef<HTMLDialogElement>(null)
  const count = useRef<HTMLInputElement>(null)
  const [isSending, setSending] = useState(false)
  const [rejection, setRejection] = useState('')
  const [refusals, setRefusals] = useState(0)
  const { isOld } = useDashboard()
  const planPath = isPlanned(action) ? planPathOf(action) : undefined
  // The plan is read again after a refusal or an outage, because it may have become stale.
  const plan = useRead(isPlanned(action) ? planNames[action.verb] : 'drain', planPath, { revision: `${refusals} ${isOld}` })
  const [lines, more] = useShowMore(
    `plan ${name}`,
    plan.answer?.lines ?? [],
    8,
    ({ tone }) => action.verb !== 'drain' && tone !== 'busy',
  )
  const lacksPlan = planPath !== undefined && (plan.answer === undefined || plan.fault !== undefined)
  const [label, effect] = labels[action.verb]
  useLayoutEffect(() => {
    dialog.current?.showModal()
    count.current?.select()
    // Back and Forward leave the page that the dialog is about.
    const close = (): void => dialog.current?.close()
    addEventListener('popstate', close)
    return () => removeEventListener('popstate', close)
  }, [])
  const outage = isOld && !isSending && 'Nothing can be changed while the page is out of date.'
  const alert = rejection || outage || plan.fault
  const submit = (event: Event): void => {
    event.preventDefault()
    if (pendingRequest.current) return
    setSending(true)
    setRejection('')
    pendingRequest.current = sendAction(
      isPlanned(action)
        ? { ...action, version: plan.answer?.version ?? 0 }
        : action.verb === 'scale'
          ? { ...action, replicas: Number(count.current?.value) }
          : action,
    ).finally(() => {
      pendingRequest.current = undefined
    })
    pendingRequest.current.then(
      () => dialog.current?.close(),
      (error: Error) => {
        setRejection(error.message)
        setRefusals(refusals + 1)
        setSending(false)
      },
    )
  }
  const closed = (): void => {
    if (pendingRequest.current) onLeave(`${label} ${name}`, pendingRequest.current)
    onClose()
  }
  return (
    <dialog ref={dialog} class="panel" aria-label={`${label} ${name}`} onClose={closed}>
      <form onSubmit={submit}>
        <h3>{action.verb === 'run' ? `Run ${name} now` : `${label} ${name}`}?</h3>
        <p class="muted">{effect}</p>
        {action.verb === 'scale' && (
          <label class="row">
            Replicas
            <input ref={count} type="number" min="0" required readOnly={isSending} defaultValue={String(action.replicas)} />
          </label>
        )}
        {planPath !== undefined && plan.fault === undefined && (
          <div role="status">
            {lines.map(({ tone, text }) => (
              <p key={text} class={`notice ${tone}`}>
                {text}
              </p>
            ))}
            {lines.length === 0 && (lacksPlan ? 'Calculating the plan…' : 'No task changes.')}
            {more}
          </div>
        )}
        {isSending && (
          <p role="status" class="notice busy">
            The change was sent and cannot be cancelled. Waiting for the response…
          </p>
        )}
        {alert && (
          <p role="alert" class="notice bad">
            {alert}
          </p>
        )}
        <div class="row">
          <button type="button" class="end" onClick={() => dialog.current?.close()}>
            {isSending || rejection || action.verb === 'cancelJob' ? 'Close' : 'Cancel'}
          </button>
          <button type="submit" class="primary" disabled={isSending || lacksPlan || isOld}>
            {label}
          </button>
        </div>
      </form>
    </dialog>
  )
}
