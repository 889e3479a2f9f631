from airflow import DAG
from airflow.operators.bash import BashOperator

with DAG("greet", schedule=None):
    BashOperator(task_id="echo", bash_command="echo hello")
