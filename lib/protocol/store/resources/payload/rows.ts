/**
 * Defines the secret and config tables of the managers' replicated store. "Payload" covers both kinds, and a secret may have the
 * same name as a config. A secret's value is stored encrypted (`sealed`); a backup decrypts it, and a restore encrypts it again.
 */

import { bytes, string } from '../../../../base/wire/decode.js'
import type { Config } from '../../../../model/data/config.js'
import type { PayloadHead, PayloadKind } from '../../../../model/data/payload.js'
import type { Secret } from '../../../../model/data/secret.js'
import { resealRecord, unchanged, unsealRecord, withRaisedVersion } from '../../backup-rule.js'
import { NamedTable } from '../../collections/named-table.js'
import { count, labels, openFields, plain, text } from '../../forms.js'
import { defineResource, eventsOfNamed, kindOfRow } from '../../resource.js'

const secretForm = openFields<Secret>({
  id: text,
  name: text,
  labels,
  sealed: plain(bytes),
  createdAtMs: count,
  updatedAtMs: count,
  version: count,
})

const configForm = openFields<Config>({
  id: text,
  name: text,
  labels,
  data: plain(bytes),
  createdAtMs: count,
  updatedAtMs: count,
  version: count,
})

/**
 * `code` identifies a kind of row on disk, and `form` is its codec. A restore raises each record's version above the old
 * cluster's versions.
 */
export const payloads = defineResource({
  kinds: {
    secret: kindOfRow({
      code: 9,
      key: string,
      form: secretForm,
      backup: {
        save: (secret, saving) =>
          unsealRecord(secret, saving, `secret ${secret.name}`, 'remove it (skein secret rm), then create it again'),
        restore: (secret, restoring) => withRaisedVersion(resealRecord(secret, restoring), restoring),
      },
      events: eventsOfNamed('secret'),
    }),
    config: kindOfRow({
      code: 10,
      key: string,
      form: configForm,
      backup: { save: unchanged, restore: withRaisedVersion },
      events: eventsOfNamed('config'),
    }),
  },
  open() {
    const tables = { secret: new NamedTable<Secret>(({ name }) => name), config: new NamedTable<Config>(({ name }) => name) }
    return {
      tables,
      view: {
        secret: (id: string) => tables.secret.get(id),
        secretByName: (name: string, namespace?: string) => tables.secret.byName(name, namespace),
        secrets: () => tables.secret.values(),
        secretsIn: (namespace: string) => tables.secret.valuesIn(namespace),
        config: (id: string) => tables.config.get(id),
        configByName: (name: string, namespace?: string) => tables.config.byName(name, namespace),
        configs: () => tables.config.values(),
        configsIn: (namespace: string) => tables.config.valuesIn(namespace),
        payload: (kind: PayloadKind, id: string): PayloadHead | undefined => tables[kind].get(id),
        payloadByName: (kind: PayloadKind, name: string, namespace?: string): PayloadHead | undefined =>
          tables[kind].byName(name, namespace),
      },
    }
  },
})
