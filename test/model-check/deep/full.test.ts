import { holdScope } from '../hold-scope.js'

holdScope('full', 3)
