import { holdSeeds } from './hold-seeds.js'

holdSeeds(21, 65)
