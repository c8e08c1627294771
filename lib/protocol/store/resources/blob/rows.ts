/**
 * The replicated store's tables for blobs (image layers and uploaded files) and for the tags of the built-in registry. They hold
 * only metadata: a blob's bytes are on the nodes in `holders`, and `sealed` is its encrypted key. Rows are keyed by namespace and
 * digest, or by namespace and name.
 */

import { boolean, bytes, number, string } from '../../../../base/wire/decode.js'
import type { ImageTag, StoredBlob } from '../../../../model/data/blob.js'
import { defaultNamespace } from '../../../../model/tenants/namespace.js'
import { resealRecord, unchanged, unsealRecord } from '../../backup-rule.js'
import { SortedTable } from '../../collections/sorted-table.js'
import { count, openFields, plain, text, texts } from '../../forms.js'
import { defineResource, kindOfRow } from '../../resource.js'

export function blobKey(namespace: string | undefined, name: string): string {
  return `${namespace ?? defaultNamespace}/${name}`
}

/**
 * For each kind of row, `code` identifies it on disk, `form` serialises it, and `backup` converts it for a backup and a restore.
 * An unfinished upload has no `file`, and is not backed up. A restored blob has no holders until a node reports a replica.
 */
export const blobs = defineResource({
  kinds: {
    blob: kindOfRow({
      code: 23,
      key: string,
      form: openFields<StoredBlob>({
        id: text,
        digest: text,
        sizeBytes: count,
        sealed: plain(bytes),
        reservedUntilMs: plain(number),
        holders: texts,
      }),
      backup: {
        save: ({ uploadAt: _, ...blob }, saving) =>
          blob.file === undefined ? undefined : unsealRecord(blob, saving, `the key of blob ${blob.digest}`, 'deploy it again'),
        restore: (blob, restoring) => resealRecord({ ...blob, holders: [], reservedUntilMs: 0, isRestored: true }, restoring),
      },
    }),
    imageTag: kindOfRow({
      code: 24,
      key: string,
      form: openFields<ImageTag>({ name: text, digest: text, updatedAtMs: plain(number), isBuilt: plain(boolean) }),
      backup: { save: unchanged, restore: unchanged },
    }),
  },
  open() {
    const blob = new SortedTable<StoredBlob>()
    const imageTag = new SortedTable<ImageTag>()
    return {
      tables: { blob, imageTag },
      view: {
        blob: (digest: string, namespace: string | undefined) => blob.get(blobKey(namespace, digest)),
        blobs: (): Iterable<StoredBlob> => blob.values(),
        blobsIn: (namespace: string | undefined): Iterable<StoredBlob> => blob.valuesWithPrefix(blobKey(namespace, '')),
        blobCount: () => blob.size,
        imageTag: (name: string, namespace: string | undefined) => imageTag.get(blobKey(namespace, name)),
        imageTags: (): Iterable<ImageTag> => imageTag.values(),
        imageTagsIn: (namespace: string | undefined): Iterable<ImageTag> => imageTag.valuesWithPrefix(blobKey(namespace, '')),
        imageTagCount: () => imageTag.size,
      },
    }
  },
})
