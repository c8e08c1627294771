import { readFileSync } from 'node:fs'
import pg from 'pg'

export const db = new pg.Pool({
  host: 'db',
  user: 'shop',
  database: 'shop',
  password: readFileSync('/run/secrets/db_password', 'utf8').trimEnd(),
  connectionTimeoutMillis: 3000,
  query_timeout: 3000,
})

// The pool replaces an idle connection that breaks. Without a listener, the error would end the process.
db.on('error', (error) => console.error(`database: ${error.message}`))
