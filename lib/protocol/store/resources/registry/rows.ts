/**
 * Defines the store's table of image registry credentials, keyed by namespace, host and port. The password is stored encrypted
 * (`sealed`); a backup decrypts it, and a restore encrypts it again.
 */

import { bytes, number, string } from '../../../../base/wire/decode.js'
import { loginIdOf, type RegistryLogin } from '../../../../model/data/image.js'
import { resealRecord, unsealRecord } from '../../backup-rule.js'
import { SortedTable } from '../../collections/sorted-table.js'
import { fields, plain, text } from '../../forms.js'
import { defineResource, kindOfRow } from '../../resource.js'

/** `code` identifies the kind of row on disk, and `form` is its codec. */
export const registries = defineResource({
  kinds: {
    registry: kindOfRow({
      code: 12,
      key: string,
      form: fields<RegistryLogin>({ id: text, username: text, sealed: plain(bytes), updatedAtMs: plain(number) }),
      backup: {
        save: (login, saving) => unsealRecord(login, saving, `login to ${login.id}`, 'log in again (skein registry login)'),
        restore: resealRecord,
      },
    }),
  },
  open() {
    const registry = new SortedTable<RegistryLogin>()
    return {
      tables: { registry },
      view: {
        registry: (host: string, namespace: string | undefined) => registry.get(loginIdOf(namespace, host)),
        registries: (): Iterable<RegistryLogin> => registry.values(),
      },
    }
  },
})
