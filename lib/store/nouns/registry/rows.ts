/** The cluster's logins to registries, by host and port. */

import type { RegistryLogin } from '../../../model/image.js'
import { bytes, number, string } from '../../../wire/decode.js'
import { resealed, unsealed } from '../../backup-rule.js'
import { fields, plain, text } from '../../forms.js'
import { kindOfRow, noun } from '../../noun.js'
import { SortedTable } from '../../sorted-table.js'

export const registries = noun({
  kinds: {
    registry: kindOfRow({
      code: 12,
      key: string,
      form: fields<RegistryLogin>({ id: text, username: text, sealed: plain(bytes), updatedAtMs: plain(number) }),
      backup: {
        save: (login, saving) => unsealed(login, saving, `login to ${login.id}`, 'log in again (skein registry login)'),
        restore: resealed,
      },
    }),
  },
  open() {
    const registry = new SortedTable<RegistryLogin>()
    return {
      tables: { registry },
      view: { registry: (id: string) => registry.get(id), registries: (): Iterable<RegistryLogin> => registry.values() },
    }
  },
})
