import { plainTask } from '../../../../lib/lab/testing/plain-task.js'
import type { Assigned } from '../../../../lib/runtime/drivers/driver.js'

/**
 * Builds the task that a test passes to a driver's `prepare`: the first attempt at replica 3 of the service `web`. `spec`
 * overrides the default task settings, and `more` the other fields.
 */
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
