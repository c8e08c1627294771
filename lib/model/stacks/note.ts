import type { Route } from '../traffic/http-route.js'

/** A message about one location in a stack file. */
export interface Note {
  /** Key path: `services.web.deploy.replicas`, `services.web.command[2]`. */
  readonly path: string
  /** Line in the file, from 1. */
  readonly line: number
  /** The message, for a person to read. */
  readonly why: string
  /** Set for a warning that a plan or a deploy has found in the cluster, as in its `warning` event. */
  readonly about?: string
  /** Left out for the stack's only or first file. */
  readonly file?: string
  /** Set if routes were not created from Traefik labels, because skein cannot apply an access rule or another setting in them. */
  readonly withheld?: {
    /** The host and path of each route that was not created. */
    readonly keys: readonly string[]
    /** The routes to list in the service's `x-skein-routes` in order to serve all of them. */
    readonly routes: readonly Route[]
  }
}

export type Place = Pick<Note, 'path' | 'line'>
