/** Each promise has the judge of the same name. */
export type PromiseName =
  | 'data'
  | 'serving'
  | 'settings'
  | 'routes'
  | 'evidence'
  | 'share'
  | 'due'
  | 'namespaces'
  | 'settling'
  | 'candour'
  | 'privacy'

/** What a judge holds against a promise. The fields after `text` are facts for the exceptions. */
export interface Finding {
  readonly promise: PromiseName
  readonly text: string
  readonly kind?: 'success' | 'no-answer' | 'error-answer' | 'busy-worker' | 'left-behind' | 'command'
  readonly version?: string
  readonly host?: string
}
