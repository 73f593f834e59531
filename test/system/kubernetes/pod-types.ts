/** The parts of the Kubernetes API objects that the tests read. */

export interface ProbeSpec {
  readonly httpGet: { readonly path: string; readonly port: number | string };
  readonly periodSeconds: number;
  readonly timeoutSeconds: number;
  readonly failureThreshold: number;
}

export interface ContainerSpec {
  readonly name: string;
  readonly image: string;
  readonly args?: string[];
  readonly workingDir?: string;
  readonly env?: {
    name: string;
    value?: string;
    valueFrom?: { fieldRef?: { fieldPath: string }; secretKeyRef?: { name: string; key: string } };
  }[];
  readonly envFrom?: { secretRef: { name: string } }[];
  readonly ports?: { name: string; containerPort: number }[];
  readonly volumeMounts?: { name: string; mountPath: string; readOnly?: boolean }[];
  readonly startupProbe?: ProbeSpec;
  readonly livenessProbe?: ProbeSpec;
  readonly readinessProbe?: ProbeSpec;
  readonly lifecycle?: { preStop: { sleep: { seconds: number } } };
}

export interface Volume {
  readonly name: string;
  readonly persistentVolumeClaim?: { claimName: string };
  readonly projected?: {
    defaultMode: number;
    sources: { configMap?: { name: string }; secret?: { name: string } }[];
  };
}

export interface Pod {
  readonly metadata: { name: string; uid: string; deletionTimestamp?: string };
  readonly spec: {
    readonly securityContext: { runAsUser: number; runAsGroup: number; fsGroup: number };
    readonly terminationGracePeriodSeconds: number;
    readonly initContainers?: ContainerSpec[];
    readonly containers: ContainerSpec[];
    readonly volumes?: Volume[];
  };
  readonly status: { podIP?: string };
}

export interface EndpointSlice {
  readonly metadata: { labels: Record<string, string> };
  readonly endpoints: { addresses: string[]; hostname?: string; conditions: { ready: boolean } }[] | null;
}
