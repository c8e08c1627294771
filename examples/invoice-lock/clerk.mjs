// Sets the total of invoice 42 under a lock. Arguments: the database file, the total, and optionally --freeze.
import { readFileSync, writeSync } from 'node:fs'
import sqlite from 'node-sqlite3-wasm'
import { connect } from 'skein'

const [file, total, freeze] = process.argv.slice(2)
const db = new sqlite.Database(file)
const cluster = await connect(process.env.SKEIN_JOIN)
try {
  const lock = await cluster.locks.acquire('invoice:42', { leaseMs: 3_000 })
  try {
    writeSync(1, `fence ${lock.fence}: holds the lock\n`)
    // Blocks the process until its input ends, as a long garbage collection or a paused virtual machine would.
    if (freeze === '--freeze') readFileSync(0)
    const values = { ':total': Number(total), ':fence': lock.fence }
    const { changes } = db.run('UPDATE invoice SET total = :total, fence = :fence WHERE id = 42 AND fence <= :fence', values)
    console.log(`fence ${lock.fence}: SQLite ${changes === 1 ? 'accepted' : 'refused'} total ${total}`)
  } finally {
    await lock.release()
  }
} finally {
  db.close()
  await cluster.stop()
}
