// One clerk freezes while it holds the lock. A second clerk takes over, and SQLite refuses the first clerk's late write.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import sqlite from 'node-sqlite3-wasm'
import { createPeer } from 'skein'

const dir = mkdtempSync(join(tmpdir(), 'invoice-lock-'))
const file = join(dir, 'invoices.db')
const db = new sqlite.Database(file)
db.exec('CREATE TABLE invoice (id INTEGER PRIMARY KEY, total INTEGER, fence INTEGER); INSERT INTO invoice VALUES (42, 0, 0)')

const peer = await createPeer()
const env = { ...process.env, SKEIN_JOIN: await peer.invite('worker') }

function clerk(...args) {
  const child = spawn(process.execPath, [join(import.meta.dirname, 'clerk.mjs'), file, ...args], { env })
  child.stdout.pipe(process.stdout)
  child.stderr.pipe(process.stderr)
  return child
}

try {
  const frozen = clerk('100', '--freeze')
  await once(frozen.stdout, 'data')
  await once(clerk('200'), 'close')
  frozen.stdin.end()
  await once(frozen, 'close')
  console.log(`the total is ${db.get('SELECT total FROM invoice').total}`)
} finally {
  await peer.stop()
  db.close()
  rmSync(dir, { recursive: true })
}
