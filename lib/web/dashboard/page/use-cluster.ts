import { useEffect, useState } from 'preact/hooks'
import type { Patch, Rows } from '../protocol.js'
import { follow } from './connection.js'

/** A table is absent until its first rows arrive. `lost` is set while the server is out of reach. */
export type ClusterState = { readonly [Name in keyof Rows]?: readonly Rows[Name][] } & { readonly lost?: Error | undefined }

export function useCluster(): ClusterState {
  const [state, setState] = useState<ClusterState>({})
  useEffect(() => {
    const tables = new Map<string, Map<string, object>>()
    return follow<Patch>('state', {
      opened: () => tables.clear(),
      lost: (lost) => setState((was) => ({ ...was, lost })),
      received(patches) {
        for (const { table, set, removed } of patches) {
          const rows = tables.get(table) ?? new Map<string, object>()
          tables.set(table, rows)
          for (const row of set) rows.set(row.id, row)
          for (const id of removed) rows.delete(id)
          setState((was) => ({ ...was, lost: undefined, [table]: [...rows.values()] }))
        }
      },
    })
  }, [])
  return state
}
