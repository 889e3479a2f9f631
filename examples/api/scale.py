"""Scales a service through the gRPC API, on a manager: scale.py SOCKET SERVICE REPLICAS.

Generate the messages first, in a checkout:

    protoc --proto_path=proto/proto --python_out=DIRECTORY proto/proto/weft/v1/*.proto
    export PYTHONPATH=DIRECTORY
"""

import sys
import uuid

import grpc  # type: ignore
from weft.v1 import control_pb2  # type: ignore


def scale(socket: str, name: str, replicas: int) -> None:
    # By default the authority is the socket's path, which is not a valid host name.
    channel = grpc.insecure_channel(f"unix:{socket}", [("grpc.default_authority", "localhost")])
    list_services = channel.unary_unary(
        "/weft.v1.Control/ListServices",
        control_pb2.ListServicesRequest.SerializeToString,
        control_pb2.ListServicesResponse.FromString,
    )
    update_service = channel.unary_unary(
        "/weft.v1.Control/UpdateService",
        control_pb2.UpdateServiceRequest.SerializeToString,
        control_pb2.UpdateServiceResponse.FromString,
    )
    while True:
        service = list_services(control_pb2.ListServicesRequest(target=name), timeout=30).services[0].service
        service.spec.replicated.replicas = replicas
        request = control_pb2.UpdateServiceRequest(
            target=service.id, version=service.meta.version, spec=service.spec, request_id=str(uuid.uuid4())
        )
        try:
            update_service(request, timeout=30)
            return
        except grpc.RpcError as error:
            # The service has changed since it was read.
            if error.code() != grpc.StatusCode.ABORTED:
                raise


if __name__ == "__main__":
    scale(sys.argv[1], sys.argv[2], int(sys.argv[3]))
