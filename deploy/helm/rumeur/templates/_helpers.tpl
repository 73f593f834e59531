{{/* The name of most objects. The name of a StatefulSet may have at most 52 characters. */}}
{{- define "rumeur.name" -}}
{{- ternary .Release.Name (printf "%s-rumeur" .Release.Name) (contains "rumeur" .Release.Name) | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{/* The DNS name of the headless Service. Each pod has a name below it. */}}
{{- define "rumeur.peersDomain" -}}
{{ include "rumeur.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "rumeur.secretName" -}}
{{ .Values.existingSecret | default (include "rumeur.name" .) }}
{{- end -}}

{{- define "rumeur.selector" -}}
app.kubernetes.io/name: rumeur
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "rumeur.labels" -}}
{{ include "rumeur.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{/*
The config file, as JSON. Sidecars mount it too, so the settings that apply only to the StatefulSet are
environment variables. It must not depend on replicaCount, or scaling would restart every pod.
*/}}
{{- define "rumeur.config" -}}
{{- $name := include "rumeur.name" . -}}
{{- $buckets := dict -}}
{{- range $bucketName, $given := .Values.buckets -}}
  {{- $bucket := deepCopy $given -}}
  {{- if eq $bucket.policy "leader" -}}
    {{- $bucket = mergeOverwrite (dict "voters" 3) $bucket -}}
    {{- if gt (int $bucket.voters) (int $.Values.replicaCount) -}}
      {{- fail (printf "buckets.%s needs %v voters, but replicaCount is %v: raise replicaCount or lower voters" $bucketName $bucket.voters $.Values.replicaCount) -}}
    {{- end -}}
  {{- end -}}
  {{- $_ := set $buckets $bucketName $bucket -}}
{{- end -}}
{{- $config := dict "port" 3001 "host" "0.0.0.0" "dataDir" "/data" "buckets" $buckets -}}
{{- $_ := set $config "cluster" (dict "name" $name "secretFile" "/etc/rumeur/secret") -}}
{{- $_ := set $config "peers" (list (printf "dns:%s:3001" (include "rumeur.peersDomain" .))) -}}
{{- $config = mergeOverwrite $config (deepCopy .Values.config) -}}
{{- $service := printf "%s.%s" $name .Release.Namespace -}}
{{- $hosts := list $name $service (printf "%s.svc" $service) (printf "%s.svc.%s" $service .Values.clusterDomain) -}}
{{- set $config "allowedHosts" (concat $hosts ($config.allowedHosts | default list)) | toPrettyJson -}}
{{- end -}}

{{/* Returns "true" unless security is off. */}}
{{- define "rumeur.isSecure" -}}
{{- if ne (dig "security" "mode" "required" .Values.config) "off" }}true{{ end -}}
{{- end -}}

{{/* The heap limit in MiB. The remaining memory is for buffers, the young generation and `kubectl exec`. */}}
{{- define "rumeur.heapMebibytes" -}}
{{- $limit := .Values.resources.limits.memory -}}
{{- div (mul (regexFind "^[0-9]+" $limit) (ternary 1024 1 (hasSuffix "Gi" $limit)) 60) 100 -}}
{{- end -}}
