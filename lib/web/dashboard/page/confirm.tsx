import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { Action } from '../protocol.js'
import { send } from './connection.js'

/** An action that waits for confirmation, and the name of its target. */
export interface Proposal {
  readonly action: Action
  readonly name: string
}

/** Undefined in a read-only session. */
export type Propose = ((proposal: Proposal) => void) | undefined

const words = {
  scale: ['Scale', 'Tasks start or stop until this many run.'],
  restart: ['Restart', 'Every task is replaced, as in a rolling update.'],
  rollback: ['Roll back', 'The latest earlier version that did not fail is restored.'],
  drain: ['Drain', 'Its tasks move to other nodes. Tasks that fit nowhere else are stopped.'],
  activate: ['Activate', 'The node takes new tasks again.'],
} as const

export function ActionButton({ propose, action, name }: Proposal & { propose: Propose }) {
  const [label] = words[action.verb]
  if (propose === undefined) return null
  return (
    <button type="button" class="small" aria-label={`${label} ${name}`} onClick={() => propose({ action, name })}>
      {label}
    </button>
  )
}

export function Confirm({ action, name, onClose }: Proposal & { onClose(): void }) {
  const dialog = useRef<HTMLDialogElement>(null)
  const count = useRef<HTMLInputElement>(null)
  const [isSending, setSending] = useState(false)
  const [refusal, setRefusal] = useState('')
  const [label, effect] = words[action.verb]
  useLayoutEffect(() => {
    dialog.current?.showModal()
    count.current?.select()
  }, [])
  const submit = (event: Event): void => {
    event.preventDefault()
    setSending(true)
    send(action.verb === 'scale' ? { ...action, replicas: Number(count.current?.value) } : action).then(
      () => dialog.current?.close(),
      (error: Error) => {
        setRefusal(error.message)
        setSending(false)
      },
    )
  }
  return (
    <dialog ref={dialog} class="panel" aria-label={`${label} ${name}`} onClose={onClose}>
      <form onSubmit={submit}>
        <h3>
          {label} {name}?
        </h3>
        <p class="muted">{effect}</p>
        {action.verb === 'scale' && (
          <label>
            Replicas <input ref={count} type="number" min="0" required defaultValue={String(action.replicas)} />
          </label>
        )}
        {refusal !== '' && (
          <p role="alert" class="notice bad">
            {refusal}
          </p>
        )}
        <div class="row">
          <button type="button" class="end" onClick={() => dialog.current?.close()}>
            Cancel
          </button>
          <button type="submit" class="primary" disabled={isSending}>
            {label}
          </button>
        </div>
      </form>
    </dialog>
  )
}
