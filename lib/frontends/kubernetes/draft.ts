/**
 * Accumulates the output of `skein stack export --kubernetes`: manifests, commands for the user to run first, and notes about
 * settings that could not be translated. It also keeps object names unique.
 */

import type { ResolvedServiceSpec, ServiceSpec } from '../../model/spec/service.js'
import type { SpecPromises } from '../../model/spec/spec-promises.js'
import { isLabelValue, plainName } from '../../runtime/drivers/kubernetes/pod-names.js'
import type { StringMap } from '../../runtime/drivers/kubernetes/pod-types.js'
import type { ExportInput, ExportNote, KubeManifest } from './input.js'

const apiVersions = {
  ConfigMap: 'v1',
  PersistentVolumeClaim: 'v1',
  Service: 'v1',
  Deployment: 'apps/v1',
  StatefulSet: 'apps/v1',
  DaemonSet: 'apps/v1',
  Job: 'batch/v1',
  CronJob: 'batch/v1',
  Ingress: 'networking.k8s.io/v1',
  HorizontalPodAutoscaler: 'autoscaling/v2',
  PodDisruptionBudget: 'policy/v1',
} as const

export type KubeKind = keyof typeof apiVersions

/** One service of the stack. */
export interface ExportedService {
  /** Its name in Kubernetes. */
  readonly name: string
  readonly spec: ServiceSpec
  /** The spec with its defaults filled in. */
  readonly resolved: ResolvedServiceSpec
  /** What the export must preserve or report: the data behind each mount, and the access rules of each route. */
  readonly promises: SpecPromises
  /** Whether it runs to completion: it is a job, or a command that is never restarted and serves nothing. */
  readonly isJob: boolean
}

export class ExportDraft {
  readonly input: ExportInput
  readonly manifests: KubeManifest[] = []
  readonly commands: string[] = []
  readonly #notes = new Map<string, ExportNote>()
  readonly #taken = new Set<string>()

  constructor(input: ExportInput) {
    this.input = input
  }

  get notes(): readonly ExportNote[] {
    return [...this.#notes.values()]
  }

  /** Removes the `STACK_` prefix, which gives the name as the stack file has it. */
  short(name: string): string {
    const prefix = `${this.input.stack}_`
    return name.startsWith(prefix) ? name.slice(prefix.length) : name
  }

  /** Reserves and returns the closest valid name that no other object of this kind has. */
  take(kind: KubeKind | 'Secret', wanted: string, charsMax = 63): string {
    let name = plainName(wanted, charsMax)
    for (let count = 2; this.isTaken(kind, name); count++) name = `${plainName(wanted, charsMax - `-${count}`.length)}-${count}`
    this.#taken.add(`${kind}/${name}`)
    return name
  }

  isTaken(kind: KubeKind | 'Secret', name: string): boolean {
    return this.#taken.has(`${kind}/${name}`)
  }

  /** The labels of the objects of one service, or without a name those of the whole stack. They also select pods. */
  labels(name?: string): StringMap {
    const { stack } = this.input
    return {
      ...(name !== undefined && { 'app.kubernetes.io/name': name }),
      'app.kubernetes.io/part-of': isLabelValue(stack) ? stack : plainName(stack),
    }
  }

  /** Adds a manifest. `head.of` names the service whose labels it gets, and `head.comment` is printed above it in the YAML. */
  add(
    kind: KubeKind,
    head: { name: string; of?: string; annotations?: StringMap | undefined; comment?: string | undefined },
    body: object,
  ): void {
    const { name, of, annotations, comment } = head
    const metadata = { name, labels: this.labels(of), annotations }
    this.manifests.push({ object: { apiVersion: apiVersions[kind], kind, metadata, ...body }, comment })
  }

  /**
   * Records a note about the setting at `path` in the spec, or with '' about the whole service. Returns undefined, so that it can
   * be the fallback of an expression.
   */
  note({ spec }: Pick<ExportedService, 'spec'>, path: string, why: string): undefined {
    this.#notes.set(`${spec.name} ${path} ${why}`, { service: spec.name, path, why })
  }
}
