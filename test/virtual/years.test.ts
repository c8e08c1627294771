/**
 * Simulates three years of a five-node cluster, with certificate renewals, root CA rotations, wrong clocks, and nodes that are
 * off for months. The seed determines the order and details of these events.
 */
import t from 'tap'
import { simulateThreeYears } from './years.js'

t.setTimeout(1_800_000)

for (const seed of [1, 2, 3])
  t.test(`every node returns with its labels and volumes for three years, seed ${seed}`, { timeout: 600_000 }, (t) =>
    simulateThreeYears(t, seed),
  )
