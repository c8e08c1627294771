import { db } from './db.mjs'

// One query is one transaction. The lock makes a concurrent migration wait.
await db.query(`
  select pg_advisory_xact_lock(1);
  create table if not exists orders (id text primary key, item text not null, created_at timestamptz not null default now());
  create table if not exists reports (created_at timestamptz not null default now(), orders bigint not null);
`)
await db.end()
console.log('the tables are up to date')
