/**
 * Builds the pod template of an exported service. It starts from `podSpecOf`, which the Kubernetes driver uses too, and adds
 * mounts, variables, probes and placement.
 */

import { posix } from 'node:path'
import { podSpecOf } from '../../runtime/drivers/kubernetes/pod.js'
import { unlessEmpty } from '../../runtime/drivers/kubernetes/pod-names.js'
import type { PodVolume, PodVolumeMount } from '../../runtime/drivers/kubernetes/pod-types.js'
import type { ExportDraft, ExportedService } from './draft.js'
import { annotationsFrom } from './labels.js'
import { claimAccessOf, initContainersOf } from './ownership.js'
import type { PayloadExporter } from './payloads.js'
import { placementOf } from './placement.js'
import { probesOf } from './probes.js'
import type { StorageExporter } from './storage.js'
import { variablesOf } from './variables.js'

/** What all services of an export share. */
export interface ExportParts {
  readonly draft: ExportDraft
  readonly payloads: PayloadExporter
  readonly storage: StorageExporter
  /** The names that built images have in the registry. */
  readonly images: ReadonlyMap<string, string>
  /** By their names in skein. */
  readonly apps: ReadonlyMap<string, ExportedService>
}

export interface PodTemplate {
  readonly template: object
  readonly claimTemplates: readonly object[]
}

/** @param owner The service whose mounts the pod gets. It differs from `app` for a pre-deploy command. */
export function podTemplateOf(parts: ExportParts, app: ExportedService, restartPolicy?: string, owner = app): PodTemplate {
  const { draft, payloads, storage, images, apps } = parts
  const { task } = app.resolved
  const {
    containers,
    volumes = [],
    securityContext,
    ...settings
  } = podSpecOf(task, {
    name: app.name,
    needsLowPorts: !app.isJob,
    locationOf: (kind, { id, target }) => payloads.locationOf(app, kind, id, target),
  })
  const [{ name, image = '', command, args, workingDir, env, volumeMounts = [], ...rest }] = containers
  const mounted = storage.mountsOf(
    owner,
    volumes.map((volume) => volume.name),
  )
  const allVolumes = [...volumes, ...mounted.volumes]
  // Pods that share a ReadWriteOnce claim get a common label, by which an affinity keeps them on one node.
  const group = storage.groupOf(owner)
  const claimGroupLabels = group === undefined ? undefined : { ...draft.labels(), 'claim-group': group }
  const checksum = payloads.checksum(
    allVolumes.flatMap(({ configMap }) => (configMap as { name: string } | undefined)?.name ?? []),
  )
  // `mounted.guards` are variables that keep the pod from starting if an earlier export put its data in another claim.
  const container = {
    name,
    image: images.get(image) ?? image,
    command,
    args,
    workingDir,
    env: unlessEmpty([...variablesOf(draft, payloads, app, env), ...mounted.guards]),
    ...rest,
    // Kubernetes refuses two mounts at one path.
    volumeMounts: unlessEmpty([
      ...new Map([...mounted.mounts, ...volumeMounts].map((each) => [posix.resolve(each.mountPath), each])).values(),
    ]),
    ...probesOf(draft, app),
  }
  reportNestedFiles(draft, owner, allVolumes, container.volumeMounts)
  const template = {
    metadata: {
      labels: { ...draft.labels(app.name), ...claimGroupLabels },
      annotations: unlessEmpty({
        ...annotationsFrom(draft, app, task.container?.labels, 'task.container.labels'),
        'checksum/config': checksum,
      }),
    },
    spec: {
      restartPolicy,
      initContainers: initContainersOf(draft, app, mounted.folders, container),
      containers: [container],
      volumes: unlessEmpty(allVolumes),
      ...settings,
      securityContext: { ...securityContext, ...claimAccessOf(draft, app, mounted.folders) },
      ...placementOf(draft, app, apps, claimGroupLabels),
    },
  }
  return { template, claimTemplates: mounted.templates }
}

/** Within the folder of a ConfigMap or a Secret, the kubelet makes every mount point a directory. */
function reportNestedFiles(
  draft: ExportDraft,
  app: ExportedService,
  volumes: readonly PodVolume[],
  mounts: readonly PodVolumeMount[] = [],
): void {
  const projected = mounts.filter(({ name }) => volumes.some((each) => each.name === name && (each.configMap ?? each.secret)))
  for (const { mountPath: file } of projected.filter(({ subPath }) => subPath)) {
    const folder = projected.find(({ mountPath }) => file.startsWith(posix.join(mountPath, '/')))?.mountPath
    if (folder !== undefined)
      draft.note(
        app,
        'task.mounts',
        `the pods cannot start with the file ${file} inside the mount ${folder}; mount that folder's files one by one`,
      )
  }
}
