import { holdSeeds } from './hold-seeds.js'

holdSeeds(1, 20)
