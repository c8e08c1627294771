import { holdSeeds } from './hold-seeds.js'

holdSeeds(101, 200)
