/**
 * Tests which volumes are deleted (`doomed`) when a stack or some of its services are removed together with their volumes. A
 * volume belongs to the stack if a removed service's mount has the stack's label. A mount without it is external. Removing the
 * entire stack also takes other volumes with that label. A volume that a remaining service uses always stays.
 *
 * A volume's `copies` are what the nodes report of it, so one on an unresponsive node has none.
 */
import t from 'tap'
import { doomedVolumes } from '../../../../lib/features/stacks/remove/doomed-volumes.js'
import { stackLabel } from '../../../../lib/model/stacks/stack-label.js'

const stackLabels = { [stackLabel]: 'shop' }
/** A volume, with its labels in the engine and the services that use it. */
const volume = (name: string, labels = {}, services: string[] = []) => ({ name, services, copies: [{ labels }] }) as never
const volumes = [
  volume('shop_data', stackLabels, ['shop_db']),
  volume('adopted', {}, ['shop_db']),
  volume('shop_slot-2', stackLabels),
  volume('shop_former', stackLabels),
  volume('shop_kept', stackLabels, ['shop_db']),
  volume('shop_shared', stackLabels, ['shop_db', 'blog_web']),
  volume('shop_staging_data', { [stackLabel]: 'shop_staging' }),
  volume('shop_slot-x'),
  volume('/srv/shop@shop_db.1', {}, ['shop_db']),
]
const mounts = [
  ...['shop_data', 'adopted', 'shop_shared', 'shop_slot-{{.Task.Slot}}'].map((source) => ({
    type: 'volume',
    source,
    labels: stackLabels,
  })),
  { type: 'volume', source: 'shop_kept' },
  { type: 'bind', source: '/srv/shop' },
]
const specs = [{ name: 'shop_db', task: { mounts } }] as never

// Each row has a title, the removal, and the deleted volumes. `specs` are the removed services. `declared` lists the volumes of
// the caller's Compose files, and then decides alone which belong to the stack.
for (const [title, removal, expected] of [
  ['labels and declarations count, names do not', { specs, isEntireStack: true }, 'shop_data adopted shop_slot-2 shop_former'],
  ['named services take only what they mount', { specs, isEntireStack: false }, 'shop_data adopted shop_slot-2'],
  ["the files' list is exact", { specs, isEntireStack: true, declared: ['shop_data', 'shop_shared'] }, 'shop_data'],
  ['volumes in use stay', { specs: [], isEntireStack: true }, 'shop_slot-2 shop_former'],
] as const)
  t.test(title, async (t) => {
    const { doomed } = doomedVolumes(volumes, [{ stack: 'shop', ...removal }])
    t.equal(doomed.map(({ name }) => name).join(' '), expected)
  })

t.test('each volume that is kept is reported', async (t) => {
  t.match(
    doomedVolumes(volumes, [{ stack: 'shop', specs, isEntireStack: true, declared: ['shop_shared', 'adopted', 'shop_data'] }])
      .kept,
    [
      /shop_slot-2 stays, because no service of the files/,
      /shop_former stays/,
      /shop_shared stays, because blog_web/,
      /shop_kept stays, because it is external/,
      '/srv/shop stays',
    ],
  )
})

t.test(
  'a pre-deploy job protects no volume, an external declaration does, and a volume on an unresponsive node is reported as unseen',
  async (t) => {
    const mount = (source: string, labels?: object) => ({ type: 'volume', source, labels })
    const specs = [
      { name: 'shop_old', task: { mounts: [mount('shop_data', stackLabels)] } },
      {
        name: 'shop_db',
        task: { mounts: [mount('shop_data'), mount('shop_files', stackLabels), mount('slot-{{.Task.Slot}}', stackLabels)] },
      },
    ] as never
    const unreportedVolume = (name: string) => ({ name, services: [], copies: [] }) as never
    const listed = [
      volume('shop_data', stackLabels),
      volume('shop_files', stackLabels, ['shop_db-pre-deploy']),
      unreportedVolume('slot-2'),
      unreportedVolume('blog_data'),
    ]
    const { doomed, unseen } = doomedVolumes(listed, [
      { stack: 'shop', specs, jobs: ['shop_db-pre-deploy'], isEntireStack: true },
    ])
    t.strictSame([doomed.map(({ name }) => name), unseen], [['shop_files'], ['slot-2']])
  },
)

t.test("an image's VOLUME that outlives its service is reported, and one that is retired is not", async (t) => {
  const listed = [
    volume('/skein-image/data@shop_db.1', {}, ['shop_db']),
    volume('/skein-image/data@blog_db.1', {}, ['blog_db']),
    { name: '/skein-image/rows@shop_db.1', services: ['shop_db'], copies: [], binding: 'database' } as never,
  ]
  const specs = [{ name: 'shop_db', task: {} }] as never
  t.strictSame(doomedVolumes(listed, [{ stack: 'shop', specs, isEntireStack: true, declared: [] }]), {
    doomed: [],
    unbound: [],
    unseen: [],
    kept: [
      'volume /skein-image/data@shop_db.1 stays, and the next deploy mounts its data again; skein volume rm /skein-image/data@shop_db.1 deletes it',
    ],
  })
})
