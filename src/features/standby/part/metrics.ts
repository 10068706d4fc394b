// The metrics of a gateway that shares its broker through PostgreSQL. Data for member.ts.

export const CLUSTER_METRICS = {
  owner: {
    name: 'tidegate_cluster_owner',
    text: '1 on the gateway that owns the broker, 0 on a standby',
    type: 'gauge',
    unit: 'none',
  },
  epoch: {
    name: 'tidegate_cluster_epoch',
    text: 'How often the broker has been claimed',
    type: 'gauge',
    unit: 'none',
  },
  lease: {
    name: 'tidegate_cluster_lease_seconds',
    text: 'Time for which the owner may serve without another renewal; 0 on a standby',
    type: 'gauge',
    unit: 'seconds',
  },
  nodes: {
    name: 'tidegate_cluster_nodes',
    text: 'Gateways that are alive for the broker; 0 while the database does not answer',
    type: 'gauge',
    unit: 'items',
  },
  canTakeOver: {
    name: 'tidegate_cluster_can_take_over',
    text: 'On a standby: 1 if its rehearsal shows that it can take over. On the owner: 1 if some standby can',
    type: 'gauge',
    unit: 'none',
  },
  configurations: {
    name: 'tidegate_cluster_configurations',
    text: 'Different configurations among the gateways of the broker',
    type: 'gauge',
    unit: 'items',
  },
} as const;
