//! The standard gRPC services for health checks and reflection.

use crate::status::StatusSource;
use axum::Router;
use futures_util::stream::{self, BoxStream};
use roundelay_client::api::{DESCRIPTORS, Reply, v1::agent_server::SERVICE_NAME};
use std::sync::Arc;
use tonic::{Request, Response, Status};
use tonic_health::pb::{
    self, HealthCheckRequest, HealthCheckResponse,
    health_check_response::ServingStatus,
    health_server::{self, HealthServer},
};
use tonic_reflection::server::Builder;

pub(crate) fn routes(status: Arc<StatusSource>) -> Router {
    let builder = || {
        Builder::configure()
            .register_encoded_file_descriptor_set(DESCRIPTORS)
            .register_encoded_file_descriptor_set(pb::FILE_DESCRIPTOR_SET)
    };
    let valid = "the descriptors are generated";
    let reflection = builder().build_v1().expect(valid);
    // Some tools still use the older version of the protocol.
    let old_reflection = builder().build_v1alpha().expect(valid);

    Router::new()
        .route_service("/grpc.health.v1.Health/{call}", HealthServer::new(Health(status)))
        .route_service("/grpc.reflection.v1.ServerReflection/{call}", reflection)
        .route_service("/grpc.reflection.v1alpha.ServerReflection/{call}", old_reflection)
}

/// Reports the same state as `/readyz`.
#[derive(Clone)]
struct Health(Arc<StatusSource>);

impl Health {
    /// The state of a service. The empty name stands for the whole agent.
    async fn status(&self, service: &str) -> ServingStatus {
        if !["", SERVICE_NAME].contains(&service) {
            return ServingStatus::ServiceUnknown;
        }
        match self.0.is_ready().await {
            Ok(()) => ServingStatus::Serving,
            Err(_) => ServingStatus::NotServing,
        }
    }
}

#[tonic::async_trait]
impl health_server::Health for Health {
    type WatchStream = BoxStream<'static, Result<HealthCheckResponse, Status>>;

    async fn check(&self, request: Request<HealthCheckRequest>) -> Reply<HealthCheckResponse> {
        match self.status(&request.into_inner().service).await {
            ServingStatus::ServiceUnknown => Err(Status::not_found("unknown service")),
            status => Ok(Response::new(HealthCheckResponse { status: status.into() })),
        }
    }

    async fn watch(&self, request: Request<HealthCheckRequest>) -> Reply<Self::WatchStream> {
        let start = (self.clone(), request.into_inner().service, None);
        let changes = stream::unfold(start, |(health, service, reported)| async move {
            let mut changes = health.0.group.changes();
            loop {
                let status = health.status(&service).await;
                if Some(status) != reported {
                    let answer = HealthCheckResponse { status: status.into() };
                    return Some((Ok(answer), (health, service, Some(status))));
                }

                let is_serving = status == ServingStatus::Serving;
                tokio::select! {
                    _ = changes.changed() => {}
                    () = health.0.drain.started(), if is_serving => {}
                    () = health.0.shutdown.requested(), if is_serving => {}
                }
            }
        });
        Ok(Response::new(Box::pin(changes)))
    }
}
