/**
 * The best earlier release for each row of `bench:releases`, by part. Comparing with the last release alone would let small losses
 * add up. When a release beats a row's baseline, it becomes the baseline.
 */
import type { EarlierRelease } from '../../test/support/earlier-releases.js'

export interface Baseline {
  readonly release: EarlierRelease
  /** Set for a row that is already worse. It may not get worse than this ratio, and the ratio is never raised. */
  readonly behind?: { readonly ratio: number; readonly cause: string }
}

type Part = 'start' | 'proxy-start' | 'demo' | 'idle' | 'calls' | 'route' | 'tunnel' | 'proxy' | 'tasks' | 'dashboard'

export const baselines: Readonly<Record<Part, Readonly<Record<string, Baseline>>>> = {
  start: {},
  'proxy-start': {},
  demo: {},
  idle: {},
  calls: {},
  route: {},
  tunnel: {},
  proxy: {},
  tasks: {},
  dashboard: {},
}
