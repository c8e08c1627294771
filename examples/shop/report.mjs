import { db } from './db.mjs'

const { rows } = await db.query('insert into reports (orders) select count(*) from orders returning orders')
await db.end()
console.log(`orders so far: ${rows[0].orders}`)
