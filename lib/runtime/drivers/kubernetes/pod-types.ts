/** The parts of Kubernetes' core/v1 objects that skein writes. A member that is `undefined` is left out of JSON and YAML. */

type Optional<T> = { readonly [Name in keyof T]?: T[Name] | undefined }

export type StringMap = Readonly<Record<string, string>>

export interface EnvVar {
  readonly name: string
  readonly value?: string
  readonly valueFrom?: object
}

export interface PodVolume {
  readonly name: string
  readonly [source: string]: unknown
}

export type PodVolumeMount = { readonly name: string; readonly mountPath: string } & Optional<{
  subPath: string
  subPathExpr: string
  readOnly: boolean
  mountPropagation: string
}>

export type PodContainer = { readonly name: string } & Optional<{
  image: string
  command: readonly string[]
  args: readonly string[]
  workingDir: string
  env: readonly EnvVar[]
  ports: readonly object[]
  resources: object
  volumeMounts: readonly PodVolumeMount[]
  securityContext: object
  stdin: boolean
  tty: boolean
}>

export type PodSpec = { readonly containers: readonly [PodContainer] } & Optional<{
  automountServiceAccountToken: boolean
  enableServiceLinks: boolean
  terminationGracePeriodSeconds: number
  hostname: string
  hostNetwork: boolean
  hostPID: boolean
  hostIPC: boolean
  shareProcessNamespace: boolean
  hostAliases: readonly object[]
  dnsPolicy: string
  dnsConfig: object
  nodeSelector: StringMap
  securityContext: object
  volumes: readonly PodVolume[]
}>
