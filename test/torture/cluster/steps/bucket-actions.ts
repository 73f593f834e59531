/** The operator actions that create, change and delete buckets. */
import { checkpoint, type RunContext } from '../checkpoint.ts';
import { listLayouts, type PlannedBucket, POLICIES } from '../plan.ts';
import { listBankBuckets } from '../work/bank.ts';
import { operate, type OperatorAction, type PreparedAction } from './operator.ts';

const MAX_REPLICAS = 3;

function chooseSelectors({ deployment, choose }: RunContext): string[] {
  const racks = new Set(deployment.permanentPeers.map(({ config }) => String(config.labels?.['rack'])));
  return choose.subset([...racks]).flatMap((rack) => ['--on', `rack=${rack}`]);
}

const chooseReplicas = ({ choose }: RunContext): string[] => [
  '--replicas',
  String(choose.integer(1, MAX_REPLICAS)),
];

/** Creates a bucket at any permanent peer. The caller then adds it to the deployment. */
export async function create(context: RunContext, { name, policy, layout }: PlannedBucket): Promise<void> {
  const { deployment, choose } = context;
  const args = ['bucket', 'create', name, '--policy', policy];
  if (layout === 'placed') args.push(...chooseSelectors(context));
  if (layout === 'sharded') args.push('--shards', choose.one(['2', '4', '8']), ...chooseReplicas(context));
  await operate(context, choose.one(deployment.permanentPeers), args, 'EXISTS');
}

export const createBucket: OperatorAction = (context) => {
  const { deployment, application, choose } = context;
  const policy = choose.one(POLICIES);
  const layout = choose.one(listLayouts(policy).filter((each) => each !== 'config'));
  const bucket = { name: `data-step${deployment.recorder.steps}`, policy, layout };
  return {
    run: () => create(context, bucket),
    async finish() {
      // The other peers learn of the bucket by gossip, so the work in it begins after the checkpoint.
      await application.pause();
      deployment.addBucket(bucket);
    },
  };
};

export const changeBucket: OperatorAction = (context) => {
  const { deployment, choose } = context;
  const bucket = choose.oneIfAny(deployment.buckets.filter(({ layout }) => layout !== 'config'));
  if (!bucket) return undefined;
  const args = ['bucket', 'update', bucket.name];
  if (choose.chance(0.2)) args.push('--everywhere');
  else args.push(...chooseSelectors(context));
  if (bucket.layout === 'sharded') args.push(...chooseReplicas(context));
  return {
    async run() {
      const peer = choose.one(deployment.permanentPeers);
      bucket.isRelocated = true;
      await operate(context, peer, args);
      // The scan must succeed while the copies move.
      await operate(context, peer, ['du', '--bucket', bucket.name]);
    },
  };
};

function prepareDelete(
  context: RunContext,
  afterwards?: (bucket: PlannedBucket) => Promise<void>,
): PreparedAction | undefined {
  const { deployment, choose } = context;
  const bankBuckets = listBankBuckets(deployment);
  const deletable = deployment.buckets.filter(
    (each) => each.layout !== 'config' && !bankBuckets.includes(each),
  );
  const bucket = choose.oneIfAny(deletable);
  if (!bucket) return undefined;
  return {
    async run() {
      // The application uses the bucket until the command has ended.
      bucket.isDeleted = true;
      await operate(
        context,
        choose.one(deployment.permanentPeers),
        ['bucket', 'delete', bucket.name, '--accept-data-loss'],
        'BUCKET_UNKNOWN',
      );
      deployment.buckets = deployment.buckets.filter((other) => other !== bucket);
    },
    finish: async () => afterwards?.(bucket),
  };
}

export const deleteBucket: OperatorAction = (context) => prepareDelete(context);

export const recreateBucket: OperatorAction = (context) =>
  prepareDelete(context, async (bucket) => {
    await checkpoint(context);
    await create(context, bucket);
    context.deployment.addBucket(bucket);
  });
