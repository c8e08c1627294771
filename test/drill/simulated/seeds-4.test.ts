import { holdSeeds } from './hold-seeds.js'

holdSeeds(151, 200)
