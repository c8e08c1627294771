import t from 'tap'
import { liveThreeYears } from './years.js'

t.setTimeout(900_000)

for (const seed of [1, 2, 3, 4, 5, 6])
  t.test(`every node returns with its labels and volumes for three years, seed ${seed}`, { timeout: 300_000 }, (t) =>
    liveThreeYears(t, seed),
  )
