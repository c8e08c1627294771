/**
 * The dashboard's data hooks. `useCluster` mirrors the tables that the server streams as patches, and `useRead` fetches or polls
 * one API endpoint.
 */
import { useEffect, useState } from 'preact/hooks'
import type { DashboardRows, ReadResponses, TablePatch } from '../protocol.js'
import { fetchApi, subscribe } from './connection.js'

/** A table is absent until its first rows arrive. `lost` is set while the server is out of reach. */
export type ClusterState = { readonly [Name in keyof DashboardRows]?: readonly DashboardRows[Name][] } & {
  readonly lost?: Error | undefined
  /** The tables have not arrived since the page was opened, hidden or cut off. */
  readonly isCatchingUp: boolean
}

export function useCluster(): ClusterState {
  const [state, setState] = useState<ClusterState>({ isCatchingUp: true })
  useEffect(() => {
    const tables = new Map<string, Map<string, object>>()
    return subscribe<TablePatch>('state', {
      opened: () => tables.clear(),
      lost: (lost) => setState((was) => ({ ...was, lost, isCatchingUp: true })),
      paused: () => setState((was) => ({ ...was, isCatchingUp: true })),
      received(patches) {
        for (const { table, set, removed } of patches) {
          const rows = tables.get(table) ?? new Map<string, object>()
          tables.set(table, rows)
          for (const row of set) rows.set(row.id, row)
          for (const id of removed) rows.delete(id)
          const isCurrent = ['status', 'nodes', 'services', 'tasks'].every((name) => tables.has(name))
          setState((was) => ({ ...was, lost: undefined, ...(isCurrent && { isCatchingUp: false }), [table]: [...rows.values()] }))
        }
      },
    })
  }, [])
  return state
}

/**
 * Fetches now, whenever `revision` changes, and every `everyMs` while the tab is visible. After a failure, `fault` has the error
 * message and `answer` keeps the last response. Without a path, nothing is fetched.
 */
export function useRead<Name extends keyof ReadResponses>(
  name: Name,
  path: string | undefined,
  { revision = '', everyMs }: { readonly revision?: string; readonly everyMs?: number } = {},
): { readonly answer?: ReadResponses[Name]; readonly fault?: string } {
  const [state, setState] = useState<{ answer?: ReadResponses[Name]; fault?: string }>({})
  useEffect(() => {
    if (path === undefined) return undefined
    const stop = new AbortController()
    let timer: ReturnType<typeof setTimeout> | undefined
    const read = async (): Promise<void> => {
      try {
        if (everyMs === undefined || !document.hidden) setState({ answer: await fetchApi(name, path, stop.signal) })
      } catch (error) {
        if (!stop.signal.aborted) setState((was) => ({ ...was, fault: `Cannot be read: ${(error as Error).message}` }))
      }
      if (everyMs !== undefined && !stop.signal.aborted) timer = setTimeout(() => void read(), everyMs)
    }
    void read()
    return () => {
      stop.abort()
      clearTimeout(timer)
    }
  }, [name, path, revision, everyMs])
  return state
}
