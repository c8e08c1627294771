import { SkeinError } from '../../../base/errors.js'
import type { Node } from '../../../model/nodes/node.js'
import type { Store } from '../../../protocol/store/store.js'
import type { ControlDeps } from '../api/deps.js'

export interface RetireDeps extends Pick<ControlDeps, 'clock' | 'term'> {
  readonly store: Pick<Store, 'view' | 'onChange' | 'submit'>
}

/**
 * Demotes a manager, and resolves once it has left Raft and is recorded as a worker. Does nothing for a worker. This must
 * precede removal: a configuration change needs a majority of the old voters, and a removed node cannot respond.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION after `deadlineMs`, ERR_SKEIN_NOT_LEADER if leadership is lost or the signal
 * aborts, and the errors of `submit`
 */
export async function retireManager(
  { clock, store, term }: RetireDeps,
  { id, name }: Pick<Node, 'id' | 'name'>,
  { deadlineMs, signal }: { readonly deadlineMs: number; readonly signal?: AbortSignal | undefined },
): Promise<void> {
  const isManager = (): boolean => store.view().node(id)?.role === 'manager'
  if (!isManager()) return
  const done = Promise.withResolvers<void>()
  const over = signal === undefined ? term() : AbortSignal.any([term(), signal])
  const onOver = (): void =>
    done.reject(new SkeinError('ERR_SKEIN_NOT_LEADER', 'this manager is no longer the leader', { leader: undefined }))
  const message = `node ${name} is still a manager after ${deadlineMs} ms: raft lets it go once a majority of the managers has agreed. Try again`
  const late = new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'still votes', reason: 'in-progress' })
  const cancel = clock.after(deadlineMs, () => done.reject(late))
  const stopListening = store.onChange(() => {
    if (!isManager()) done.resolve()
  })
  over.addEventListener('abort', onOver, { once: true })
  if (over.aborted) onOver()
  try {
    const demotion = store.submit([{ op: 'node.desire', id, role: 'worker' }], { by: 'leader', deadlineMs })
    await Promise.race([done.promise, demotion])
    await done.promise
  } finally {
    cancel()
    stopListening()
    over.removeEventListener('abort', onOver)
  }
}
