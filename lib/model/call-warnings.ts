/** Delivers warnings to the `onWarning` callback in the options of an API call. */
import { copyInput } from '../base/copy.js'
import { notifyListener, notifySafely } from '../base/user-code.js'
import { checkWarningListener, listenerOf } from './options.js'
import type { WarningCode, WarningListener, WarningOptions } from './warning.js'

/** A warning about a line of a stack file. If `about` is set, it concerns the cluster instead, and `about` is its code. */
interface StackWarning {
  readonly why: string
  readonly path: string
  readonly line: number
  readonly file?: string
  readonly about?: string
}

interface WarnedResult {
  readonly warning?: string | undefined
  readonly warnings?: readonly (string | StackWarning)[] | undefined
}

/** Returns a function that passes a warning to the listener. The listener can cancel the call by throwing. */
export function warnerOf(o: WarningOptions | undefined, code: WarningCode): (text: string) => void {
  return (text) => notifyListener('onWarning', listenerOf(o).onWarning, text, { code })
}

/** Passes on the warnings in a result. Never throws, because the call has succeeded. */
export function passWarnings(o: WarningOptions | undefined, code: WarningCode, result: unknown): void {
  const { warning, warnings = [] }: WarnedResult = result ?? {}
  for (const each of warning === undefined ? warnings : [warning, ...warnings]) {
    const [text, ownCode] = typeof each === 'string' ? [each, code] : describe(each)
    notifySafely('onWarning', listenerOf(o).onWarning, text, { code: ownCode })
  }
}

function describe({ why, path, line, file, about }: StackWarning): readonly [string, WarningCode] {
  if (about !== undefined) return [why, about as WarningCode]
  const location = file === undefined ? `line ${line}` : `${file}:${line}`
  return [[location, path, why].filter((part) => part !== '').join(': '), 'stack-file']
}

/** A call may report a warning while it runs, and again in its result. */
export function withoutRepeats(listener: WarningListener): WarningListener {
  const seen = new Set<string>()
  return (text, details) => {
    if (seen.has(text)) return undefined
    seen.add(text)
    return listener(text, details)
  }
}

/** Runs an exported function on a copy of its options, and passes on the warnings in its result. */
export async function runWithOptions<Options extends WarningOptions, T>(
  inputOptions: Options,
  code: WarningCode,
  run: (o: Options) => Promise<T>,
): Promise<T> {
  const o = copyInput(inputOptions)
  checkWarningListener(o?.onWarning)
  const result = await run(o)
  passWarnings(o, code, result)
  return result
}
