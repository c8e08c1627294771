/**
 * Simulates three years of a cluster with three managers and two workers, by moving the date in virtual time. Each node has a
 * label, and runs one task with a volume.
 *
 * The events are: a worker, a manager or all nodes are off for months, a worker misses a root CA rotation, a clock is briefly
 * wrong by up to 20 days, or time just passes. The seed determines their order, nodes and durations. After each event, every node
 * must be ready, run its task, and have over 80 days left on its certificate. Its id, role, label and volume data must be
 * unchanged.
 */
import t from 'tap'
import { simulateThreeYears } from './years.js'

t.setTimeout(1_800_000)

for (const seed of [1, 2, 3])
  t.test(`every node returns with its labels and volumes for three years, seed ${seed}`, { timeout: 600_000 }, (t) =>
    simulateThreeYears(t, seed),
  )
