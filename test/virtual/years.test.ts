import t from 'tap'
import { liveThreeYears } from './years.js'

t.setTimeout(1_800_000)

for (const seed of [1, 2, 3])
  t.test(`every node returns with its labels and volumes for three years, seed ${seed}`, { timeout: 600_000 }, (t) =>
    liveThreeYears(t, seed),
  )
