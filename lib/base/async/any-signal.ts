/**
 * Works around a leak in `AbortSignal.any` on Node 20 and early releases of Node 22. A source signal holds a weak reference to
 * each signal that was derived from it, and never deletes it. So a long-lived signal grows with every call.
 */

type References = Set<WeakRef<AbortSignal>>

const firstSweepSize = 64
/** The size at which each set is swept again. It is twice what the last sweep left, so the cost per call is constant. */
const sweepSizes = new WeakMap<References, number>()

/** Use this in place of `AbortSignal.any`. */
export function anySignal(sources: AbortSignal[]): AbortSignal {
  const signal = AbortSignal.any(sources)
  if (Number.parseInt(process.versions.node, 10) >= 24) return signal
  // Node links a signal to the original sources, which differ from `sources` if those are derived too.
  for (const reference of internalSet(signal, 'kSourceSignals') ?? []) {
    const source = reference.deref()
    const derived = source && internalSet(source, 'kDependantSignals')
    if (derived !== undefined) sweep(derived)
  }
  return signal
}

function sweep(references: References): void {
  if (references.size < (sweepSizes.get(references) ?? firstSweepSize)) return
  for (const reference of references) if (reference.deref() === undefined) references.delete(reference)
  sweepSizes.set(references, Math.max(firstSweepSize, 2 * references.size))
}

function internalSet(signal: AbortSignal, name: string): References | undefined {
  const key = Object.getOwnPropertySymbols(signal).find(({ description }) => description === name)
  return key && Reflect.get(signal, key)
}
