/** The public types of warnings. */

/** What a warning is about. The text may be reworded in any release, but codes are only added. */
export type WarningCode =
  | 'access'
  | 'backup'
  | 'files'
  | 'handover'
  | 'image'
  | 'level'
  | 'mode'
  | 'names'
  | 'namespace'
  | 'network'
  | 'option'
  | 'placement'
  | 'prune'
  | 'queue'
  | 'removal'
  | 'rollout'
  | 'server'
  | 'service'
  | 'stack-file'
  | 'stale'
  | 'task-start'
  | 'volume'

/** Receives the text of a warning, and a code for programs to test. */
export type WarningListener = (text: string, details: { readonly code: WarningCode }) => void

/** The option with which a call reports its warnings. */
export interface WarningOptions {
  /** Called with each warning of this call, in place of the logger. Results and progress events still include theirs. */
  readonly onWarning?: WarningListener | undefined
}
