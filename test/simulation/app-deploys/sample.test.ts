/**
 * Simulates platforms that redeploy an app which embeds skein managers, with real Raft on a virtual clock. `main.ts` lists what
 * makes a run fail. Here each cell runs with one seed, and neighbouring cells with different ones.
 */
import t from 'tap'
import { cells, failures } from './matrix.js'

t.test('every deploy pattern has its expected outcome', { timeout: 120_000 }, async (t) => {
  t.strictSame([...failures(cells.map((cell, at) => ({ cell, seed: (7 * at) % 60 })))], [])
})
