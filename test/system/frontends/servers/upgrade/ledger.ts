/**
 * The "ledger" is a workload that detects failed or lost writes during a server upgrade. It is a stack in Compose mode on server
 * h1. PostgreSQL keeps its data in the image's VOLUME, and a client records the outcome of each insert.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { packImage, postgresImage } from '../../../../support/databases.js'
import { eventually } from '../../../../support/engine.js'
import type { Servers } from '../../../../support/servers.js'

const psql = 'psql -h db -U postgres -qAt -c'
const client = `until ${psql} 'create table if not exists entries (n serial)'; do sleep 1; done
  while [ ! -e /notes/end ]; do ${psql} 'insert into entries default values' >>/notes/outcomes 2>&1 && echo ok >>/notes/outcomes; sleep 0.2; done
  ${psql} 'select count(*) from entries' >/notes/count; exec sleep 9999`
const services = {
  db: { image: 'postgres:17', environment: ['POSTGRES_PASSWORD=secret'] },
  client: {
    image: 'postgres:17',
    environment: ['PGPASSWORD=secret'],
    command: ['sh', '-c', client],
    volumes: ['./notes:/notes'],
  },
}

export const deployLedger = 'cd ledger; SKEIN_DIR=/var/lib/skein skein stack deploy --mode compose -c compose.yaml ledger'

export async function startLedger(servers: Servers): Promise<void> {
  const [{ layer, changes }, file] = [await packImage(postgresImage(), servers.home), join(servers.home, 'postgres.tar')]
  writeFileSync(file, layer)
  await servers.copy(1, file, 'postgres.tar')
  await servers.on(1, `docker import ${changes.map((each) => `--change '${each}'`).join(' ')} postgres.tar postgres:17`)
  await servers.on(1, 'mkdir ledger; cat >ledger/compose.yaml', JSON.stringify({ services }))
  await servers.on(1, deployLedger)
  await eventually('the client writes', () => servers.on(1, 'grep -m1 ok ledger/notes/outcomes').catch(() => undefined))
}

/** Stops the inserts. Returns the numbers of stored and confirmed rows, and the error output of failed inserts. */
export async function auditLedger(servers: Servers) {
  await servers.on(1, 'touch ledger/notes/end')
  const stored = Number(
    await eventually('the client counts', () => servers.on(1, 'cat ledger/notes/count').catch(() => undefined)),
  )
  const outcomes = (await servers.on(1, 'cat ledger/notes/outcomes')).split('\n')
  const failed = outcomes.filter((line) => line !== 'ok')
  return { stored, confirmed: outcomes.length - failed.length, failed }
}
