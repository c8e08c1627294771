import type { Clock } from '../../base/clock.js'
import { deferred } from '../../base/deferred.js'
import { SkeinError } from '../../base/errors.js'
import type { Node } from '../../model/node.js'
import type { Store } from '../../store/store.js'

export interface RetireWorld {
  readonly clock: Clock
  readonly store: Pick<Store, 'view' | 'onChange' | 'submit'>
  /** Aborts when this manager's leadership ends. */
  term(): AbortSignal
}

/**
 * Resolves once raft has let a manager go and its record says worker; at once for a worker. Whoever is to be removed retires first: a change
 * of raft's members needs a majority of the old ones, and who was removed answers nobody.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION when that takes longer than `deadlineMs`; ERR_SKEIN_NOT_LEADER when another one has to see to
 * it, or nobody waits any more; and what `submit` throws
 */
export async function retire(
  { clock, store, term }: RetireWorld,
  { id, name }: Pick<Node, 'id' | 'name'>,
  { deadlineMs, signal }: { readonly deadlineMs: number; readonly signal?: AbortSignal | undefined },
): Promise<void> {
  const isManager = (): boolean => store.view().node(id)?.role === 'manager'
  if (!isManager()) return
  const done = deferred()
  const over = signal === undefined ? term() : AbortSignal.any([term(), signal])
  const onOver = (): void =>
    done.reject(new SkeinError('ERR_SKEIN_NOT_LEADER', 'this manager does not lead any more', { leader: undefined }))
  const words = `node ${name} is still a manager after ${deadlineMs} ms: raft lets it go once a majority of the managers has agreed. Try again`
  const late = new SkeinError('ERR_SKEIN_PRECONDITION', words, { what: 'still votes' })
  const cancel = clock.after(deadlineMs, () => done.reject(late))
  const stopListening = store.onChange(() => {
    if (!isManager()) done.resolve()
  })
  over.addEventListener('abort', onOver, { once: true })
  if (over.aborted) onOver()
  try {
    const wish = store.submit([{ op: 'node.desire', id, role: 'worker' }], { by: 'leader', deadlineMs })
    await Promise.race([done.promise, wish])
    await done.promise
  } finally {
    cancel()
    stopListening()
    over.removeEventListener('abort', onOver)
  }
}
