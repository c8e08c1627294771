import { plainTask } from '../../../lib/lab/testing/plain-task.js'
import type { Assigned } from '../../../lib/runtime/drivers/driver.js'

/** A default task for a driver, with the given overrides. */
export function assigned(spec: Partial<Assigned['spec']>, more: Partial<Omit<Assigned, 'spec'>> = {}): Assigned {
  return {
    id: 'web.3.1',
    service: 'web',
    slot: '3',
    spec: { ...plainTask, command: [], ...spec },
    secrets: new Map(),
    configs: new Map(),
    ...more,
  }
}
